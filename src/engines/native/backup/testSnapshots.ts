import { z } from 'zod';
import { generationSchema, positionSchema, spanSchema } from '../../../core/codec/common.ts';
import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import type { LogId, ServerId } from '../../../core/ids.ts';
import {
  type Chain,
  chainDigest,
  registerState,
  type Segment,
  versionsBehind,
} from '../../../core/native/chain.ts';
import { descriptorDigest, isDescribedBy } from '../../../core/native/descriptor.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { plural, ranges } from '../../../core/text.ts';
import { valuesIn } from '../../../log/askAll.ts';
import { askStates } from '../../../log/loglets/stores.ts';
import type { LogServer } from '../../../log/logServer.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import type { LogletSpan } from '../../../repository/native/moments/format.ts';
import { listBatchedSpans } from '../../../repository/native/moments/periods.ts';
import type { SnapshotDocument } from '../../../repository/native/snapshots/format.ts';
import { describeRef, type SnapshotItem } from '../../../repository/native/snapshots/read.ts';
import type { Clock } from '../../../system/ports.ts';
import type { LogVerdict } from '../../common/backupReports.ts';
import type { BackedUpCluster } from '../cluster.ts';
import { compareEntries } from './compareLive.ts';
import { findSnapshot, formatId } from './snapshots.ts';
import { REPORTED, verifyWithEntries } from './verifyBackups.ts';

export const testRestoreResultSchema = z.object({
  ok: z.boolean(),
  repository: z.string(),
  /** The worst verdict of any log. */
  verdict: z.enum(['ok', 'attention', 'mismatch']),
  durationMs: z.number(),
  /** Present if only the chains were tested. Then `ok` does not say whether the entries can be restored. */
  isDataUnread: z.literal(true).exactOptional(),
  logs: z.array(
    z.object({
      logId: z.string(),
      /** The id of the snapshot, or `null` if the log has none. */
      id: z.string().nullable(),
      generation: generationSchema.nullable(),
      version: z.number().nullable(),
      /** Whether the snapshot was read, written into an empty MetaStore, and read back unchanged. */
      restored: z.boolean(),
      /** How the snapshot compares with the live register. */
      register: z.enum(['same', 'behind', 'lost', 'backwards', 'differs', 'unknown']),
      /** The number of versions by which the snapshot is behind the register. */
      behind: z.number().nullable(),
      segments: z.number(),
      /**
       * The number of segments for which a reachable server holds exactly the loglet that the snapshot names.
       */
      confirmed: z.number(),
      /**
       * The range of backed-up entries, how far the live log is known to reach, and the positions in that range
       * that only the live log has. Absent if the log has no backed-up entries, or could not be compared.
       */
      entries: z
        .object({ ...spanSchema.shape, liveEnd: positionSchema, missing: z.array(spanSchema) })
        .exactOptional(),
      problems: z.array(
        z.object({
          /**
           * `mismatch`: the live cluster contradicts the snapshot. `unproven`: the reachable servers cannot
           * confirm it.
           */
          kind: z.enum(['mismatch', 'behind', 'unproven']),
          message: z.string(),
        }),
      ),
      durationMs: z.number(),
    }),
  ),
});

export type TestRestoreResult = z.output<typeof testRestoreResultSchema>;
type RestoredLog = TestRestoreResult['logs'][number];
type Problem = RestoredLog['problems'][number];

interface TestRestore {
  readonly deps: BackedUpCluster;
  /** An empty MetaStore that is discarded afterwards. */
  readonly into: MetaStore;
  readonly clock: Clock;
  /** Whether the backed-up entries of each log are read too. */
  readonly readsData?: boolean;
}

/**
 * Tests that the snapshots can be restored. Each snapshot is written into an empty MetaStore, read back, and
 * compared with the live register and with the loglets on the LogServers. The live cluster is not changed.
 */
export async function testRestore(run: TestRestore, ids: readonly string[] = []): Promise<TestRestoreResult> {
  const begun = run.clock.now();
  const logs: RestoredLog[] = [];
  if (ids.length === 0) {
    // A compaction moves entries from batches to data objects, so the batches are listed first.
    const batched = await listBatchedSpans(run.deps.archive);
    const read = run.readsData ? await readEntries(run) : undefined;
    for (const logId of await knownLogs(run)) {
      const restored = await restoreLog(run, logId, () => run.deps.snapshots.newest(logId));
      const log = await withEntries(run, logId, restored, batched);
      logs.push({ ...log, problems: [...log.problems, ...(read?.get(logId) ?? [])] });
    }
  }
  for (const id of ids) {
    const ref = await findSnapshot(run.deps, id);
    logs.push(await restoreLog(run, ref.logId, () => run.deps.snapshots.find(ref)));
  }
  const kinds = new Set(logs.flatMap(({ problems }) => problems.map(({ kind }) => kind)));
  const isClean = kinds.size === 0 && logs.length > 0;
  const verdict = kinds.has('mismatch') ? 'mismatch' : isClean ? 'ok' : 'attention';
  return {
    ok: verdict === 'ok',
    repository: run.deps.snapshots.repository.url,
    verdict,
    durationMs: Math.max(0, run.clock.now() - begun),
    ...(!run.readsData && { isDataUnread: true }),
    logs,
  };
}

/** Reads every backed-up entry, and returns the problems of each log. */
async function readEntries({ deps, clock }: TestRestore): Promise<Map<string, Problem[]>> {
  const { logs } = await verifyWithEntries({ clock, reporter: deps.reporter }, deps, {
    archive: deps.archive,
  });
  const toProblems = ({ problems }: LogVerdict): Problem[] =>
    problems
      .filter(({ kind }) => kind === 'data')
      .map(({ id, message }) => ({ kind: 'mismatch', message: `${id}: ${message}` }));
  return new Map(logs.map((log) => [log.logId, toProblems(log)]));
}

/** Entries after the last backup are expected, but a hole before them would surprise a restore. */
async function withEntries(
  { deps }: TestRestore,
  logId: LogId,
  log: RestoredLog,
  batched: readonly LogletSpan[],
): Promise<RestoredLog> {
  if (log.register !== 'same' && log.register !== 'behind') return log;
  const chain = await deps.metaStore.get(logId);
  const entries = chain && (await compareEntries({ cluster: deps, archive: deps.archive }, chain, batched));
  if (entries === undefined) return log;
  if (entries.missing.length === 0) return { ...log, entries };
  const message =
    `The live log ${logId} has positions ${ranges(entries.missing)}, but its backup lacks them. ` +
    'Run `vlog-dr backup`.';
  return { ...log, entries, problems: [...log.problems, { kind: 'mismatch', message }] };
}

/** Includes the logs that only the MetaStore knows, because the test must report that they have no backup. */
async function knownLogs({ deps }: TestRestore): Promise<LogId[]> {
  const known = new Set<LogId>();
  for await (const logId of deps.snapshots.listLogs()) known.add(logId);
  const listed = await attempt(() => deps.metaStore.list());
  if (isPortError(listed)) deps.reporter.warn(`The MetaStore is unreachable: ${listed.message}`);
  else for (const logId of listed) known.add(logId);
  return [...known].sort();
}

const NOT_RESTORED = {
  generation: null,
  version: null,
  restored: false,
  register: 'unknown',
  behind: null,
  segments: 0,
  confirmed: 0,
} as const;

async function restoreLog(
  { deps, into, clock }: TestRestore,
  logId: LogId,
  find: () => Promise<SnapshotItem | undefined>,
): Promise<RestoredLog> {
  const begun = clock.now();
  const found = await find();
  const took = () => Math.max(0, clock.now() - begun);
  const unusable = (id: string | null, kind: Problem['kind'], message: string): RestoredLog => {
    return { logId, id, ...NOT_RESTORED, problems: [{ kind, message }], durationMs: took() };
  };
  if (found === undefined) return unusable(null, 'behind', `Log ${logId} has no such snapshot.`);
  const id = formatId(found.ref);
  if ('problem' in found)
    return unusable(
      id,
      'mismatch',
      `The snapshot of ${describeRef(found.ref)} cannot be used: ${found.problem}`,
    );
  const { chain } = found.document;
  const restored = await restore(into, chain);
  const durationMs = took();
  const register = await compareWithRegister(deps, found.document);
  const loglets = await compareWithLoglets(deps.logServers, chain);
  const problems = [...register.problems, ...loglets.problems];
  if (!restored)
    problems.unshift({
      kind: 'mismatch',
      message: `The restored chain of log ${logId} differs from the chain that was written.`,
    });
  return {
    logId,
    id,
    generation: chain.generation,
    version: chain.version,
    restored,
    register: register.standing,
    behind: register.behind,
    segments: chain.segments.length,
    confirmed: loglets.confirmed,
    problems,
    durationMs,
  };
}

/** Writes the chain only if the register is empty, as a recovery would. */
async function restore(into: MetaStore, chain: Chain): Promise<boolean> {
  const { outcome } = await into.compareAndSet(chain.logId, undefined, chain);
  if (outcome !== 'installed')
    throw new DrError('E_USAGE', {
      message:
        `Two snapshots of log ${chain.logId} were specified, but only one can be restored at a time. ` +
        'The live cluster was not changed.',
    });
  const back = await into.get(chain.logId);
  return back !== undefined && chainDigest(back) === chainDigest(chain);
}

/**
 * Compares a snapshot's segments with the loglets on the LogServers. Segments entirely below the trim point
 * may be missing.
 */
async function compareWithLoglets(
  logServers: ReadonlyMap<ServerId, LogServer>,
  chain: Chain,
): Promise<{ readonly confirmed: number; readonly problems: Problem[] }> {
  const problems: Problem[] = [];
  let confirmed = 0;
  for (const segment of chain.segments) {
    const members = segment.nodeset.map(({ serverId }) => serverId);
    const copies = valuesIn(await askStates(logServers, members, segment.logletId));
    const found = compareSegment(chain, segment, copies);
    problems.push(...found);
    if (copies.length > 0 && !found.some(({ kind }) => kind === 'mismatch')) confirmed += 1;
  }
  return { confirmed, problems };
}

/** The first problem that any copy shows. */
function compareSegment(chain: Chain, segment: Segment, copies: readonly LogletState[]): Problem[] {
  const problem = (kind: Problem['kind'], text: string) => [
    { kind, message: `Segment ${segment.index} of log ${chain.logId}${text}` },
  ];
  const { end, loss, logletId } = segment;
  const mayBeGone = (end !== undefined && end <= chain.trimPoint) || loss !== undefined;
  if (copies.length === 0 && !mayBeGone)
    return problem('unproven', `: no reachable server holds loglet ${logletId}.`);
  for (const { descriptor, close, descriptorDigest: digest } of copies) {
    if (descriptorDigest(descriptor) !== digest)
      return problem('unproven', ': a copy of its descriptor is damaged.');
    if (descriptor.logId !== chain.logId || !isDescribedBy(segment, descriptor))
      return problem('mismatch', ' does not match the descriptor of its loglet.');
    if (close === undefined) continue;
    if (end !== undefined && close.end !== end)
      return problem('mismatch', ` ends at ${end}, but its loglet was closed at ${close.end}.`);
    const { chainVersion } = close.successor;
    if (end === undefined && chainVersion > chain.version)
      return problem(
        'behind',
        ` is the last segment in the snapshot, but version ${chainVersion} has since continued the log.`,
      );
  }
  return [];
}

/** Compares a snapshot with the current register. */
async function compareWithRegister(
  { metaStore }: Pick<BackedUpCluster, 'metaStore'>,
  { logId, version, chain }: SnapshotDocument,
): Promise<Pick<RestoredLog, 'behind' | 'problems'> & { readonly standing: RestoredLog['register'] }> {
  const register = await attempt(() => metaStore.get(logId));
  if (isPortError(register)) {
    const message = `The register of log ${logId} cannot be read: ${register.message}`;
    return { standing: 'unknown', behind: null, problems: [{ kind: 'unproven', message }] };
  }
  const state = registerState(register, chain);
  const standing = REPORTED[state];
  if (state === 'same') return { standing, behind: 0, problems: [] };
  const behind = state === 'newer' && register !== undefined ? versionsBehind(register, chain) : null;
  const fields = {
    lost: `The MetaStore has no chain of log ${logId}, so there is no live chain to compare with.`,
    older:
      `The register of log ${logId} is at version ${register?.version}, ` +
      `which is older than this snapshot (version ${version}).`,
    diverged:
      `The register of log ${logId} (version ${register?.version}) does not continue this ` +
      `snapshot (version ${version}): their histories differ.`,
    newer:
      `The register of log ${logId} is ${plural(behind ?? 0, 'version')} ahead, ` +
      `at version ${register?.version}.`,
  } as const;
  const kind = state === 'lost' ? 'unproven' : state === 'newer' ? 'behind' : 'mismatch';
  return { standing, behind, problems: [{ kind, message: fields[state] }] };
}
