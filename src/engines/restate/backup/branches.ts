import { listVersions } from '../../../core/registerSet.ts';
import { findUnreadable } from '../../../repository/checks/content.ts';
import { checkConfigs } from '../../../repository/checks/documentProblems.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { toSentence } from '../../../repository/checks/problem.ts';
import {
  type ProgressDeps,
  reportingReads,
  withReadProgress,
} from '../../../repository/checks/readProgress.ts';
import { reportDamage } from '../../../repository/checks/reportDamage.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { findOnlyTip, listRelatedBranches } from '../../../repository/restate/bases/branches.ts';
import type { ArchiveProblem } from '../../../repository/restate/records/format.ts';
import { clusterPrefix, parseChunkKey } from '../../../repository/restate/records/keys.ts';
import { listRetainedBranches } from '../../../repository/restate/records/pruneBranches.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { requireRestorable, verifyArchive } from '../../../repository/restate/records/verify.ts';
import { idOf, type SetBackups } from '../../../repository/restate/registerSets.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { readRetention } from '../../../repository/retentionPolicy.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import { digestInKey } from '../../../repository/signed/names.ts';
import { mapAhead, TaskPool } from '../../../system/concurrency.ts';
import type { BackupsListResult, BackupsVerifyResult } from '../../common/backupReports.ts';
import { findRelatedClusters, findUntrustedBackups } from '../../common/relatedClusters.ts';
import type { BranchReport } from '../../common/restateReports.ts';
import { describeArchive, toProblemReport } from '../archive/summary.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';
import type { BackedUpRestate } from '../context.ts';
import { theOnlyCluster } from '../moments/lineage/findBranch.ts';
import { withReachableClusters } from '../moments/unlisted.ts';
import { findLostPoint } from './lostPoint.ts';
import { configPrefix, loadRestateConfig } from './savedConfig.ts';

export interface BranchListing {
  readonly fingerprint: bigint;
  readonly report: BranchReport;
  /** The damage to the branch's origin. */
  readonly problems: readonly ArchiveProblem[];
}

/** For commands that only read. */
export function openBranches(connection: RestateConnection): BackedUpRestate {
  return withReachableClusters(requireBackups(connection));
}

/**
 * The branch that the configuration names. If it names none, the repository must hold the history of one
 * cluster.
 */
export async function findCurrentBranch({ backups, expected }: BackedUpRestate): Promise<bigint> {
  return expected.fingerprint ?? (await findOnlyTip(backups)) ?? (await theOnlyCluster(backups));
}

/** Finds every branch of the cluster's history. A branch comes after the one that it has replaced. */
export async function findBranches({ backups }: BackedUpRestate, current: bigint): Promise<BranchListing[]> {
  const lineage = await listRelatedBranches(backups, current);
  const retained = lineage.length === 1 ? lineage : await listRetainedBranches(backups, current);
  const points = await unlessSigned(new RestorePoints(backups.repository).list());
  return lineage.map(({ fingerprint, origin, damage }) => {
    const name = String(fingerprint);
    const isRetained = retained.some((branch) => branch.fingerprint === fingerprint);
    const earlier = isRetained ? 'replaced' : 'separate';
    const report: BranchReport = {
      fingerprint: name,
      state: fingerprint === current ? 'current' : earlier,
      ...(origin && {
        origin: { replaces: origin.replaces, source: { ...origin.source }, restoredAt: origin.restoredAt },
      }),
      restorePoints: points.filter(({ cluster }) => cluster === name).length,
    };
    return { fingerprint, report, problems: damage ? [{ ...damage, state: 'damaged' }] : [] };
  });
}

const SETS_AT_A_TIME = 16;

export type VerifiedBranch = NonNullable<NonNullable<BackupsVerifyResult['restate']>['branches']>[number];

const BACK_UP_AGAIN = 'Run `vlog-dr backup` to write a new backup of the registers.';
const PUT_BACK = 'Put it back from an earlier version or a replica of the bucket.';

/**
 * Returns the newest intact backup of the store and all later backups, which are the ones that a rebuild reads. Bases and
 * restore points have their own registers. `sets` are ordered oldest first.
 */
export function listNeededSets<T extends Pick<BackupsListResult['snapshots'][number], 'state' | 'source'>>(
  sets: readonly T[],
): T[] {
  const newest = sets.findLastIndex(({ state, source }) => state === 'sound' && source === 'store');
  return sets.slice(Math.max(0, newest));
}

export async function verifyBranch(
  backups: SetBackups,
  { fingerprint, report, problems: ofOrigin }: BranchListing,
  /** Without it, the snapshots and records are listed, but not read. */
  reading: ProgressDeps | undefined,
): Promise<VerifiedBranch> {
  const refs = await backups.list(fingerprint);
  const sets = await TaskPool.each(refs, SETS_AT_A_TIME, async (ref) => {
    const item = await backups.read(ref);
    return 'problem' in item
      ? { ...ref, state: 'damaged' as const, problem: item.problem }
      : { ...ref, state: 'sound' as const };
  });
  const needed = listNeededSets(sets);
  const damaged = sets.filter((set) => set.state === 'damaged');
  const advice = report.state === 'current' ? BACK_UP_AGAIN : PUT_BACK;
  const ofSets = damaged
    .filter((set) => needed.includes(set))
    .map(({ key, state, problem }) => ({ key, state, problem: `${toSentence(problem)} ${advice}` }));
  const superseded = damaged
    .filter((set) => !needed.includes(set))
    .map(({ key, problem }) => ({ key, problem }));
  const { damage } = await readRetention(backups.repository, [String(fingerprint)]);
  const ofRetention: ArchiveProblem[] = damage ? [{ ...damage, state: 'damaged' }] : [];
  const archive = new RecordArchive(backups.repository, fingerprint);
  const prefixes = [new Bases(backups.repository, fingerprint).chunksPrefix, clusterPrefix(fingerprint)];
  const verdict = reading
    ? await withReadProgress(reading, { repository: backups.repository, prefixes }, (onRead) =>
        verifyArchive(new RecordArchive(reportingReads(backups.repository, onRead), fingerprint), true),
      )
    : await verifyArchive(archive, false);
  // The retention may leave an earlier branch without any restorable moment.
  const ofArchive = report.state === 'current' ? await requireRestorable(archive, verdict) : verdict.problems;
  const ofCurrent = report.state === 'current' ? await checkCurrent(backups, fingerprint) : [];
  const isIntact = reading !== undefined && report.state === 'current' && ofArchive.length === 0;
  const ofPoint = isIntact ? await findLostPoint(backups, fingerprint, reading.clock) : [];
  const others = ofCurrent.filter(({ key }) => ofArchive.every((problem) => problem.key !== key));
  return {
    ...report,
    registerSets: refs.length,
    restorable: [...verdict.restorable],
    problems: [...ofOrigin, ...ofRetention, ...ofSets, ...ofArchive, ...ofPoint, ...others].map(
      toProblemReport,
    ),
    ...(superseded.length > 0 && { superseded }),
  };
}

async function checkCurrent({ repository }: SetBackups, fingerprint: bigint): Promise<ArchiveProblem[]> {
  const load = () => loadRestateConfig(repository, fingerprint);
  const listRelated = async () => (await findRelatedClusters([repository], String(fingerprint))).clusters;
  return [
    ...(await checkConfigs(repository, configPrefix(fingerprint), load)),
    ...(await findUntrustedBackups(repository, listRelated)),
  ];
}

/**
 * Stores the damage that a check has found in chunks, which the next backup would otherwise reuse. Chunks that
 * were known to be damaged are read again, in case the earlier reader merely lacked their identity.
 */
export async function recordChunkDamage(deps: BackedUpRestate, branch: VerifiedBranch): Promise<void> {
  const { repository } = deps.backups;
  const clusterId = BigInt(branch.fingerprint);
  const { problems: known } = await KnownDamage.read(repository, clusterId);
  const results = new Map<string, string | undefined>();
  for (const { key, state } of [...known, ...branch.problems]) {
    const isChunk = digestInKey(key) !== undefined || parseChunkKey(key) !== undefined;
    if (isChunk && state === 'damaged' && !results.has(key))
      results.set(key, await findUnreadable(repository, key));
  }
  await reportDamage(deps, { repository, clusterId }, results);
}

/** Lists the backups oldest first, including damaged ones. */
export async function listSets(
  backups: SetBackups,
  fingerprint: bigint,
  now: number,
): Promise<BackupsListResult> {
  const snapshots: BackupsListResult['snapshots'] = [];
  for await (const item of mapAhead(await backups.list(fingerprint), SETS_AT_A_TIME, (ref) =>
    backups.read(ref),
  )) {
    const { ref } = item;
    const head = { id: idOf(ref.key), takenAt: ref.takenAt, source: ref.source };
    snapshots.push(
      'problem' in item
        ? { ...head, state: 'damaged', problem: item.problem }
        : { ...head, state: 'sound', registers: listVersions(item.document.set) },
    );
  }
  const archive = await describeArchive(new RecordArchive(backups.repository, fingerprint));
  return {
    repository: backups.repository.url,
    fingerprint: String(fingerprint),
    snapshots,
    fences: [],
    configSavedAt: null,
    ...(archive && { archive: { ...archive, checkedAt: now } }),
  };
}
