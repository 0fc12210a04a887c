import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import { type LogTail, logTailSchema } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { formatReplication, toNodeId } from '../../../core/restate/values.ts';
import { findTail } from '../../../engines/restate/observe/tails.ts';
import { assertTakesChains, extendBehind } from '../../../engines/restate/registers/extend.ts';
import type { Draft } from '../../../plans/plan.ts';
import type { Procedure } from '../../../plans/steps.ts';
import { stepResult } from '../../../runs/step.ts';
import type { RestateApplying } from '../../shared/planTarget.ts';
import { type EndLogPlan, endedStepSchema } from './draft.ts';

/**
 * Seals a log and continues it in a new segment. Restate seals first and writes the chain second, so a log
 * that is sealed while the metadata store is down accepts no records until the store is back. The settings
 * change before the new segment is created, because Restate immediately seals a segment that has fewer copies
 * than the settings require.
 */
export function endLogSteps(plan: Draft<EndLogPlan>): Procedure<RestateApplying<EndLogPlan>, LogTail> {
  const { extension, last, logId, command } = plan;
  const [sealed, tail] = [stepResult(endedStepSchema), stepResult(logTailSchema)];
  return {
    steps: [
      { name: 'prove the store', describe: 'Check that the metadata store accepts writes.', run: prove },
      extension?.changesSettings && {
        name: 'change the settings',
        describe:
          `Set the replication of logs and partitions to ${formatReplication(extension.replication)}. ` +
          'Otherwise Restate would seal the new segment again, because it does not match the settings.',
        run: ({ cluster }) =>
          cluster.setReplication({ log: extension.replication, partition: extension.replication }),
      },
      !last.sealedInChain &&
        command === 'seal' &&
        sealed.from({
          name: 'seal',
          describe:
            `Seal loglet ${last.logletId}, which ends log ${logId} there. ` +
            'Restate continues the log in a new segment with its next record.',
          run: ({ cluster }) => cluster.seal({ logId: Number(logId), reason: 'vlog-dr' }),
        }),
      extension && {
        name: 'extend',
        describe:
          'Add a new segment after it, ' +
          `on ${extension.nodeset.join(', ')} with ${formatReplication(extension.replication)}.`,
        run: ({ cluster, clock }) =>
          extendBehind({ cluster, clock }, last.index, {
            logId: Number(logId),
            replication: extension.replication,
            nodeset: extension.nodeset.map(toNodeId),
            sequencer: toNodeId(extension.sequencer),
          }),
      },
      extension &&
        tail.from({
          name: 'verify',
          describe: 'Find the tail of the log, to check that it accepts records again.',
          run: (input) => findTail(input, { logId }),
        }),
    ],
    result: () =>
      tail.optional ?? { logId, writable: false, ...(sealed.optional && { tail: sealed.optional.lsn }) },
  };
}

async function prove({ cluster }: RestateApplying<EndLogPlan>): Promise<void> {
  const error = await attempt(() => assertTakesChains(cluster));
  if (isPortError(error))
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        `The metadata store does not accept writes (${error.message}). ` +
        'Nothing was sealed, because the log would stop accepting records.',
      cause: error,
    });
}
