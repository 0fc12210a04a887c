import type { Output } from '../../../../cli/app.ts';
import { without } from '../../../../core/archive.ts';
import { type NextCommand, nextCommand } from '../../../../core/commandLine.ts';
import type { AcceptedLoss } from '../../../../core/consent.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { NOTHING_CHANGED, refusal } from '../../../../core/errors.ts';
import { deriveState } from '../../../../core/findings/native/clusterState.ts';
import { barred, runChecks } from '../../../../core/findings/native/findings.ts';
import type { LogId } from '../../../../core/ids.ts';
import { lastSegment } from '../../../../core/native/chain.ts';
import { joined } from '../../../../core/native/reconstruct/segments.ts';
import type { RestoredSegment } from '../../../../core/native/restoredSegment.ts';
import { describeRestoreAs } from '../../../../core/native/restorePoint.ts';
import { intervals, listOf, plural } from '../../../../core/text.ts';
import {
  type Cluster,
  type DataBackup,
  requireArchive,
  requireRegister,
} from '../../../../engines/native/cluster.ts';
import { withArchivesRead } from '../../../../engines/native/observe/archives.ts';
import { observeCluster } from '../../../../engines/native/observe/clusterState.ts';
import { assertNotAlive, checkPromptly } from '../../../../engines/native/observe/liveness.ts';
import { assertOwnRepository, readRequirements } from '../../../../engines/native/observe/ownRepository.ts';
import { observeReconfigure } from '../../../../engines/native/reconfigure/observe.ts';
import { assertRestoreFits } from '../../../../engines/native/restore/installArchives.ts';
import {
  findFinalLoglets,
  findSegmentsInNeed,
  listNeeds,
} from '../../../../engines/native/restore/observeLog.ts';
import { findHeldOutsideChain } from '../../../../engines/native/restore/outsideChain.ts';
import { shortRanges } from '../../../../plans/effects.ts';
import { refuseByDecision } from '../../../../plans/flow.ts';
import { planner } from '../../../../plans/steps.ts';
import { endingText, MOST_IN_FULL, titleOf } from '../../../../plans/text.ts';
import { clustersIn, repositoryIdentity } from '../../../../repository/identity.ts';
import { withoutProbes } from '../../../../repository/limited.ts';
import { viewWithBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import { Resolver } from '../../../../repository/native/resolve/resolver.ts';
import type { NativePlanKind } from '../../../shared/planTarget.ts';
import { applyRestore, restoreSteps } from './apply.ts';
import {
  describeOutsideChain,
  describeUnrestored,
  draftRestore,
  isHelped,
  listLeft,
  type RestorePlan,
  STAYS_LOST,
  toRestoreAs,
} from './draft.ts';
import { findRemainingLoss, listOutOfReach, readWholeLog } from './remainingLoss.ts';

const planRestore = planner(draftRestore, restoreSteps);

export const restoreKind: NativePlanKind<RestorePlan> = {
  summarize: (plan) => ({ effects: { logs: describeEffects(plan) } }),
  steps: restoreSteps,
  text: restoreText,
  wayWithoutLoss: adviseRestoreAs,
  exitCode: ({ decision, verdict }) =>
    decision === 'nothing to do' || (decision === 'apply' && verdict === 'whole')
      ? EXIT.done
      : EXIT.attention,
  refuseUnlessApplicable: (plan) => {
    const other = adviseRestoreAs(plan);
    const code = plan.verdict === 'nothing held' ? 'E_POSITIONS_LOST' : 'E_CONSENT_MISSING';
    if (isBlocked(plan) && (plan.verdict !== 'nothing held' || plan.segments.length === 0))
      throw refusal('E_NOT_RESTORABLE', {
        message: plan.problems.join(' '),
        hint: 'Do what the message says, or run `vlog-dr assess`.',
      });
    refuseByDecision(plan, code, other && (() => `Run \`${other}\` first.`));
  },
  apply: async (plan, { cluster, journal, repositoryInFile }) => {
    const done = await applyRestore({ cluster, archive: requireArchive(cluster), plan, journal });
    const restored = plan.segments.flatMap(({ held }) => held);
    const lost = plan.segments.flatMap(({ left }) => left);
    // The plan has trusted the servers' reports, and may be old.
    const remaining = plan.verdict === 'whole' ? await findRemainingLoss(cluster, plan.logId) : undefined;
    const isWhole = plan.verdict === 'whole' && remaining === undefined && repositoryInFile === undefined;
    const unreadable = remaining?.problems ?? plan.unreadable ?? [];
    return {
      ...(done.extended && { isServing: true, logs: [plan.logId] }),
      results: {
        result: { logId: plan.logId, ...done, restored, lost, ...(unreadable.length > 0 && { unreadable }) },
      },
      text: listOf(
        `${isWhole ? 'OK' : 'WARN'}: log ${plan.logId} reads ${intervals(restored)} from ` +
          `${plan.repository.url}, since version ${done.version}.`,
        ...unreadable.map((problem) => `NOT RESTORED: ${problem}`),
        lost.length > 0 && `RECORDED: ${intervals(lost)} may be missing.`,
        describeUnrestored(plan.logId, plan),
        plan.unrestored?.some(isHelped) &&
          'The last segment is not restored yet. Run this restore again when the log has enough servers to continue.',
        plan.outsideChain && describeOutsideChain(plan.logId, plan.outsideChain),
        repositoryInFile !== undefined &&
          `Clients that use ${repositoryInFile} may be unable to read these entries until a repair has copied them.`,
        done.extended && 'The log continues in a new loglet.',
        'Keep the repository until a repair has copied these entries to the LogServers.',
      ).join('\n'),
      next: remaining?.next ?? nextCommand(plan.unreadable ? 'assess' : 'repair'),
      exit: isWhole ? EXIT.done : EXIT.attention,
    };
  },
};

function describeEffects(plan: RestorePlan): string[] {
  const { logId, segments, unrestored = [], problems } = plan;
  const held = joined(segments.flatMap((one) => one.held));
  const left = [...segments.flatMap((one) => one.left), ...unrestored.flatMap((one) => one.missing)];
  const last = segments.find(({ place }) => place === 'last');
  return listOf(
    (plan.verdict !== 'whole' || isBlocked(plan)) && describeVerdict(plan),
    held.length > 0 &&
      !isBlocked(plan) &&
      `Positions ${shortRanges(held)} of log ${logId} return from the repository.`,
    left.length > 0 && `Positions ${shortRanges(left)} of log ${logId} are not restored.`,
    last !== undefined && `Entries of log ${logId} from position ${last.end} on may be missing.`,
    ...problems.filter((one) => one.endsWith(STAYS_LOST)),
  );
}

/** Whether no consent would let the plan be applied. */
function isBlocked({ decision, needs }: RestorePlan): boolean {
  return decision === 'refuse' && needs.length === 0;
}

function adviseRestoreAs({ logId, outsideChain }: RestorePlan): NextCommand | undefined {
  return outsideChain?.to === undefined ? undefined : toRestoreAs(logId, outsideChain.to);
}

/** Formats a restore plan for the operator to review. */
function restoreText(plan: RestorePlan, { isVerbose }: Output): string {
  const isShort = !isVerbose && plan.segments.length > MOST_IN_FULL;
  const elsewhere = plan.outsideChain?.positions ?? [];
  const segments = plan.segments.map((one) => ({
    ...one,
    left: one.left.flatMap((gap) => without(gap, elsewhere)),
  }));
  return [
    titleOf(plan, `restore log ${plan.logId} from ${plan.repository.url}`),
    ...(isShort ? summarizeSegments(segments) : segments.flatMap(segmentText)),
    plan.decision === 'nothing to do'
      ? `Every position from the trim point on can be read. ${describeRestoreAs(plan.logId)}`
      : describeVerdict(plan),
    ...endingText(plan),
  ].join('\n');
}

function summarizeSegments(segments: readonly RestoredSegment[]): string[] {
  const spans = (part: 'missing' | 'held' | 'left') => joined(segments.flatMap((segment) => segment[part]));
  const [missing, held, left] = [spans('missing'), spans('held'), spans('left')];
  const last = segments.find(({ place }) => place === 'last');
  return listOf(
    `${plural(segments.length, 'segment')}${last ? `; the last one will be ended at ${last.end}` : ''}`,
    missing.length > 0 && `  not on any reachable server: ${intervals(missing)}`,
    `  in the repository, every byte checked: ${intervals(held) || 'nothing'}`,
    left.length > 0 && `  LOST unless an unreachable server returns: ${intervals(left)}`,
  );
}

function segmentText(segment: RestoredSegment): string[] {
  const { index, logletId, start, end, place, missing, held, left, objects, bytes } = segment;
  const range = place === 'last' ? `${start} on, to be ended at ${end}` : `${start} to ${end}`;
  return listOf(
    `  ${index}  ${range}  ${logletId}`,
    `     not on any reachable server: ${intervals(missing) || `any entries from ${end} on`}`,
    `     in the repository, every byte checked: ${intervals(held) || 'nothing'} ` +
      `(${plural(objects, 'object')}, ${plural(bytes, 'byte')})`,
    left.length > 0 && `     LOST unless an unreachable server returns: ${intervals(left)}`,
  );
}

function describeVerdict(plan: RestorePlan): string {
  const { verdict, segments, unrestored, outsideChain } = plan;
  if (outsideChain !== undefined) return OUTSIDE_CHAIN;
  if (segments.length === 0) return 'NOT NOW: this command cannot bring back the missing entries.';
  if (isBlocked(plan) && segments.some(isHelped))
    return 'NOT NOW: the repository holds missing entries, but this plan cannot restore them.';
  if (unrestored?.every(isHelped)) return 'PARTIAL: the last segment cannot be restored yet.';
  return plan.unreadable ? 'PARTIAL: some entries stay missing after this restore.' : VERDICTS[verdict];
}

const OUTSIDE_CHAIN =
  'PARTIAL: the repository holds missing entries that only another kind of restore can read.';

const VERDICTS = {
  whole: 'COMPLETE: the repository holds everything that is missing.',
  partial: 'PARTIAL: the repository does not hold everything that is missing.',
  'nothing held': 'NONE of the missing entries are in the repository.',
} as const;

/** Throws if the plan would end the last loglet without a server that is running. */
export async function assertLastLost(cluster: Cluster, { logId, segments }: RestorePlan): Promise<void> {
  if (!segments.some(({ place }) => place === 'last')) return;
  const { loss, nodeset } = lastSegment(await requireRegister(cluster, logId));
  if (loss === undefined) await checkPromptly(cluster, (prompt) => assertNotAlive(prompt, nodeset));
}

async function observeLog({ cluster, archive }: DataBackup, logId: LogId) {
  // The register decides where the chain ends, so the plan does not depend on a fence in the repository.
  const snapshots = cluster.snapshots?.through(withoutProbes);
  const observed = await observeCluster({ ...cluster, archive, ...(snapshots && { snapshots }) });
  const observation = await withArchivesRead(archive, observed.observation, (one) => one.logId === logId);
  const state = deriveState({ ...observed, observation });
  const findings = runChecks(state).filter((one) => one.logId === undefined || one.logId === logId);
  const log = state.logs.find((one) => one.logId === logId);
  if (log === undefined) throw refusal('E_UNKNOWN_LOG', { message: `There is no log ${logId}.` });
  return { state, findings, log };
}

/** Observes the log, its servers and the repository, and plans the restore. Changes nothing. */
export async function observeAndPlan(
  backup: DataBackup,
  logId: LogId,
  acceptLoss: AcceptedLoss,
): Promise<RestorePlan> {
  const { cluster, archive } = backup;
  const register = await requireRegister(cluster, logId);
  const first = await observeLog(backup, logId);
  // A known loss is restored before the rest of the log is read, which can take hours.
  const isRead = listNeeds({ ...first.log, register }).length === 0;
  const unread = isRead ? await readWholeLog({ ...cluster, archive }, first.log, first.state) : [];
  const { state, findings, log } = unread.length > 0 ? await observeLog(backup, logId) : first;
  const { url, signed } = archive.repository;
  const repositoryId = (await repositoryIdentity(archive.repository)) ?? null;
  if (repositoryId === null && (await clustersIn(archive.repository)).length === 0)
    throw refusal('E_CONFIG', {
      message: `${url} was never used as a repository, and is empty.`,
      hint: 'Check the address of the repository.',
    });
  const resolver = new Resolver(await viewWithBatches(archive, logId));
  const segments = await findSegmentsInNeed(resolver, { ...log, register }, cluster.reporter);
  // A plan without segments states that every position can be read.
  const unrecorded = findings.find(({ code }) => code === 'COPIES_UNRECORDED');
  if (segments.length === 0 && unrecorded !== undefined)
    throw refusal('E_NOT_RESTORABLE', {
      message: `Log ${logId} needs a repair instead of a restore. ${unrecorded.message}`,
      hint: 'Run `vlog-dr repair --apply`.',
    });
  const needsLast = segments.some(({ place }) => place === 'last');
  const noPlace = needsLast
    ? (await observeReconfigure(cluster, logId, {}, { isEndDecided: true })).problem
    : undefined;
  const outOfReach = listOutOfReach(log, findings, needsLast);
  const plan = planRestore({
    cluster: { id: cluster.clusterId, name: cluster.name },
    chain: register,
    repository: { url, repositoryId },
    isSigned: signed !== undefined,
    segments,
    outsideChain: await findHeldOutsideChain(
      archive,
      resolver,
      { ...log, register },
      listLeft(register, segments),
    ),
    noPlace,
    final: await findFinalLoglets(archive, { ...log, register }),
    barred: barred(state, findings),
    unreadable: outOfReach.length > 0 || segments.length > 0 ? outOfReach : unread,
    acceptLoss,
  });
  if (plan.decision !== 'apply') return plan;
  assertRestoreFits(plan, register, state.observation.registerLimit);
  // The restore would assign a new id.
  if (repositoryId === null)
    assertOwnRepository(archive.repository, undefined, await readRequirements(cluster), NOTHING_CHANGED);
  return plan;
}
