import { z } from 'zod';
import {
  digestSchema,
  type Frozen,
  logIdSchema,
  logletIdSchema,
  spanSchema,
} from '../../core/codec/common.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { ignorePortError, NOTHING_CHANGED } from '../../core/errors.ts';
import { findEntriesBeyondEnds } from '../../core/findings/native/checks/rollback.ts';
import type { LogId, LogletId } from '../../core/ids.ts';
import type { Chain } from '../../core/native/chain.ts';
import { backedUpOf } from '../../core/native/reconstruct/beyondEnd.ts';
import { NO_CONSENT } from '../../core/native/reconstruct/consent.ts';
import { exportCommand, holdingSchema, lostBeside } from '../../core/native/reconstruct/holdings.ts';
import { findTrimmedOverruns } from '../../core/native/reconstruct/overrun.ts';
import { reconstructLog } from '../../core/native/reconstruct/reconstruct.ts';
import { holdingText } from '../../core/native/reconstruct/text.ts';
import { listOf } from '../../core/text.ts';
import { backupData } from '../../engines/native/backup/backupData.ts';
import { type Cluster, requireArchive, requireRegister } from '../../engines/native/cluster.ts';
import { readBackedUp } from '../../engines/native/observe/backedUp.ts';
import { findDifferences } from '../../engines/native/observe/compareBackup.ts';
import { toHolding } from '../../engines/native/observe/displacedEntries.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { changeChain } from '../../engines/native/registers/currentRegister.ts';
import { refuseByDecision } from '../../plans/flow.ts';
import { type Draft, planHead } from '../../plans/plan.ts';
import { applier, completePlan, type Procedure } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import { unpackBatches, viewWithBatches } from '../../repository/native/moments/batchedEntries.ts';
import type { Step } from '../../runs/step.ts';
import type { Applying, NativePlanKind } from '../shared/planTarget.ts';

/** `log dismiss`: records that the entries of loglets outside the chain have been dealt with. */
export const dismissPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('dismiss'),
  logId: logIdSchema,
  loglets: z.array(holdingSchema),
  /** The objects in the repository that differ from the log, and no longer count as its backup afterwards. */
  setAside: z
    .array(
      z.strictObject({
        logletId: logletIdSchema,
        objects: z.array(
          z.strictObject({ ...spanSchema.shape, sizeBytes: z.number().int().min(1), sha256: digestSchema }),
        ),
      }),
    )
    .exactOptional(),
});

export type DismissPlan = Frozen<z.infer<typeof dismissPlanSchema>>;

interface DismissRequest {
  readonly logId: LogId;
  /** If absent, all of the log's abandoned loglets are dismissed. */
  readonly logletId?: LogletId | undefined;
}

/**
 * A loglet that a recovery left out of the chain remains a finding until an operator declares that its
 * entries have been dealt with. The dismissal is stored in the chain, so that every machine sees it. Nothing
 * is deleted, and no verdict depends on it. A rebuild from the loglets alone loses the dismissal, and the
 * finding reappears.
 *
 * The same holds for entries beyond the end of a segment. Objects that differ from the segment itself are set
 * aside in the repository instead, so that the entries which replaced them can be backed up.
 */
export async function planDismiss(cluster: Cluster, request: DismissRequest): Promise<DismissPlan> {
  const { logId, logletId } = request;
  const chain = await requireRegister(cluster, logId);
  const { loglets: backedUp, rejected } = await readBackedUp(cluster);
  const observation = await observe(cluster, { useRepository: false });
  const rebuilt = reconstructLog(observation, logId, NO_CONSENT);
  const isForked = rebuilt.branching.forks.length > 0;
  const isAsked = (one: { readonly logletId: LogletId }) =>
    logletId === undefined || one.logletId === logletId;
  const compared = { ...observation, backedUp, registers: [{ logId, chain }] };
  const stored = cluster.archive;
  const archive = stored && (await ignorePortError(() => viewWithBatches(stored, logId)));
  const differences = (
    await findDifferences({ ...cluster, ...(archive && { archive }) }, compared, 'all')
  ).filter(isAsked);
  const handled = new Set([...(chain.dismissed ?? []), ...differences.map((one) => one.logletId)]);
  const beyond = findEntriesBeyondEnds(chain, backedUpOf(compared, logId)).filter(
    (one) => !handled.has(one.logletId),
  );
  const loglets = [
    ...lostBeside(rebuilt.branching, chain),
    ...findTrimmedOverruns(rebuilt.branching.path, rebuilt.trim).filter((one) => !handled.has(one.logletId)),
    ...[...beyond, ...differences].map(toHolding),
  ].filter(isAsked);
  const setAside = differences.length > 0 && {
    setAside: differences.map((one) => ({ logletId: one.logletId, objects: one.objects })),
  };
  // The entries to dismiss may exist only in the repository. Those on the servers can be dismissed without it.
  const unread = loglets.length === 0 ? rejected : [];
  const isRefused = isForked || unread.length > 0;
  const decision = isRefused ? 'refuse' : loglets.length === 0 ? 'nothing to do' : 'apply';
  const draft: Draft<DismissPlan> = {
    schemaVersion: 1,
    kind: 'dismiss',
    cluster: { id: cluster.clusterId, name: cluster.name },
    decision,
    problems: listOf(
      isForked &&
        `Log ${logId} is forked. ` +
          'Choose one side of the fork first with `vlog-dr rebuild-metastore --from-loglets`.',
      ...unread.map(({ name, problem }) => `The repository ${name} cannot be read: ${problem}`),
    ),
    needs: [],
    given: [],
    assumptions: loglets.map(
      (one) =>
        `You have dealt with the entries of ${one.logletId}. ` +
        `To write them to a file, run \`${exportCommand(logId, one.logletId)}\`.`,
    ),
    logId,
    loglets,
    ...setAside,
  };
  return completePlan(draft, dismissSteps);
}

export function dismissSteps(plan: Draft<DismissPlan>): Procedure<Applying<DismissPlan>, void> {
  const { logId, loglets, setAside = [] } = plan;
  const differing = setAside.map(({ logletId }) => logletId);
  const ids = loglets.map(({ logletId }) => logletId).filter((id) => !differing.includes(id));
  const next = (chain: Chain) => {
    const before = chain.dismissed ?? [];
    const dismissed = [...new Set([...before, ...ids])].sort();
    return dismissed.length === before.length ? undefined : { ...chain, dismissed };
  };
  const dismiss: Step<Applying<DismissPlan>> = {
    name: 'dismiss',
    describe:
      `Record in log ${logId} that the entries of ${ids.join(', ')} were dealt with. ` +
      'They are not deleted.',
    run: async ({ cluster }) => void (await changeChain(cluster, logId, { effect: NOTHING_CHANGED, next })),
  };
  const replace: Step<Applying<DismissPlan>> = {
    name: 'set aside',
    describe:
      `Mark the old objects of ${differing.join(', ')} as set aside, ` +
      `and back up the entries that log ${logId} has now. No object is deleted.`,
    run: replaceBackup,
  };
  return { steps: [ids.length > 0 && dismiss, differing.length > 0 && replace], result: () => undefined };
}

/**
 * An object that is set aside may also hold entries that did not change, so the backup is completed at once.
 */
async function replaceBackup({ cluster, plan }: Applying<DismissPlan>): Promise<void> {
  const { logId, setAside = [] } = plan;
  const archive = requireArchive(cluster);
  // The plan may name objects whose entries are still in the batches of the continuous archive.
  await unpackBatches(archive, logId);
  for (const { logletId, objects } of setAside) await archive.setAside(logId, logletId, objects);
  const [{ problem } = {}] = await backupData({ cluster, archive }, [logId]);
  if (problem !== undefined)
    cluster.reporter.warn(`Log ${logId} is not backed up completely. ${problem.message}`);
}

export const applyDismiss = applier(dismissSteps);

export const dismissKind: NativePlanKind<DismissPlan> = {
  steps: dismissSteps,
  text: (plan) =>
    [
      titleOf(plan, `log ${plan.logId}, dismiss entries that the log does not serve`),
      ...plan.loglets.map((one) => `  ${holdingText(one)}`),
      ...endingText(plan),
    ].join('\n'),
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_FORK'),
  apply: async (plan, { cluster, journal }) => {
    await applyDismiss({ cluster, plan, journal });
    const ids = plan.loglets.map((one) => one.logletId);
    return {
      results: { result: { dismissed: ids } },
      text: `Log ${plan.logId} now records that the entries of ${ids.join(', ')} were dealt with.`,
      exit: EXIT.done,
    };
  },
};
