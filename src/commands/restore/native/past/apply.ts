import { refusal } from '../../../../core/errors.ts';
import { findSegment } from '../../../../core/native/chain.ts';
import type { BackedUpCluster } from '../../../../engines/native/cluster.ts';
import { requireRegister } from '../../../../engines/native/cluster.ts';
import { dropLeftovers } from '../../../../engines/native/restore/leftovers.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import { proveMayRestore } from '../../../../engines/native/restore/placeRestored.ts';
import { refillLogs } from '../../../../engines/native/restore/refillLog.ts';
import { ReturningServers } from '../../../../engines/native/restore/returningServers.ts';
import { probeServers } from '../../../../log/client/reconfigure/provision.ts';
import { recordLog } from '../../../../log/client/recordLog.ts';
import type { Draft } from '../../../../plans/plan.ts';
import type { Procedure } from '../../../../plans/steps.ts';
import { checkStep } from '../../../../plans/steps.ts';
import { withoutPositions } from '../../../../repository/native/resolve/needs.ts';
import type { Steps } from '../../../../runs/step.ts';
import type { Applying } from '../../../shared/planTarget.ts';
import type { RestoreAsPlan } from './draft.ts';
import { findNameProblems } from './observe.ts';

interface PastApply extends Applying<RestoreAsPlan>, OpenCut {
  readonly cluster: BackedUpCluster;
}

export function restoreAsSteps({ source, logId }: Draft<RestoreAsPlan>): Procedure<PastApply, void> {
  const servers = new ReturningServers();
  const refill = ({ cluster, resolver, point }: PastApply, goal: 'copy' | 'open'): Promise<void> => {
    const logs = point.logs
      .filter((log) => log.logId === source.logId)
      .map((log) => withoutPositions(log, source.unreadable ?? []));
    const request = { cluster, resolver, point: { ...point, logs }, goal, as: logId, servers };
    return refillLogs(request, [source.logId], (id, run) => run(id));
  };
  const steps: Steps<PastApply> = [
    checkStep(async ({ cluster }: PastApply) => {
      await proveMayRestore(cluster, logId);
      const [problem] = source.state === 'to restore' ? await findNameProblems(cluster, logId) : [];
      if (problem !== undefined) throw refusal('E_PLAN_OUT_OF_DATE', { message: problem });
    }),
    {
      name: 'copy the entries',
      describe: `Write the entries ${source.from} to ${source.end} of log ${source.logId} (${source.bytes} bytes) to the servers, as log ${logId}.`,
      run: (input) => refill(input, 'copy'),
    },
    {
      name: 'open the log',
      describe: `Make log ${logId} readable, and let it accept appends from ${source.end} on.`,
      run: async (input) => {
        await refill(input, 'open');
        const { cluster } = input;
        const chain = await requireRegister(cluster, logId);
        await recordLog(
          cluster.logServers,
          logId,
          (await probeServers(cluster, cluster.clusterId)).candidates,
        );
        // The register is taken now, so an earlier attempt with another moment can never be installed.
        await dropLeftovers(cluster, ({ logletId }) => findSegment(chain, logletId) === undefined, logId);
      },
    },
  ];
  return { steps, result: () => undefined };
}
