import type { Cli, Clusters, Command } from '../../cli/app.ts';
import { canonicalJson } from '../../core/canonical.ts';
import type { Chain, Segment } from '../../core/chain.ts';
import { toJson } from '../../core/codec/common.ts';
import { describeDurability } from '../../core/durability.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { describeGeneration, sameGeneration } from '../../core/generation.ts';
import { type LogId, logId } from '../../core/ids.ts';
import { momentText } from '../../core/text.ts';
import { type BackupDeps, backupDeps, findSnapshot, formatId, mapLogs } from '../../engines/backups.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import { versionsText } from '../../plans/text.ts';
import { branchesText, findBranches, findCurrentBranch, openBranches } from './branches.ts';
import { archiveText, listSets } from './restate.ts';
import type { BackupsDiffResult, BackupsListResult, BackupsShowResult, ChainChange } from './results.ts';
import { readStoredRetention, retentionText } from './retention.ts';
import { findSources, sourcesText } from './sources.ts';

/** `backups list`: lists every snapshot of this cluster in the repository. */
export const backupsListCommand: Command<Cli & Clusters, 'backups list'> = async (app, _, options) => {
  const logs = options.texts('log').map(logId);
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await listRestate(app, connection);
  const deps = backupDeps(connection);
  const selected = logs.length === 0 ? {} : { logs };
  const listing = await listBackups(deps, selected);
  const { clusterId } = connection.cluster;
  const stored = await readStoredRetention(deps.snapshots.repository, clusterId);
  const sources: NonNullable<BackupsListResult['sources']> = [];
  for (const source of await findSources(connection))
    sources.push({ ...source.report, snapshots: (await listBackups(source.deps, selected)).snapshots });
  const result: BackupsListResult = {
    ...listing,
    retention: stored.policy,
    ...(sources.length > 0 && { sources }),
  };
  const describe = (cluster: Listed): string =>
    cluster.snapshots.length === 0
      ? `${result.repository} holds no snapshot of this cluster.`
      : snapshotTable(app, cluster, 'segments');
  app.out.result(result, () => {
    const fences = result.fences.map(
      ({ logId: log, recovery }) => `log ${log} was fenced by recovery ${describeGeneration(recovery)}`,
    );
    const text = [describe(result), ...fences, ...retentionText(stored)].join('\n');
    return sourcesText({ clusterId, text }, sources, describe);
  });
  return [result, ...sources].some(isDamaged) || stored.damage !== undefined ? EXIT.attention : EXIT.done;
};

async function listRestate(app: Cli, connection: RestateConnection): Promise<ExitCode> {
  const deps = openBranches(connection);
  const current = await findCurrentBranch(deps);
  const list = (fingerprint: bigint) => listSets(deps.backups, fingerprint, app.clock.now());
  const own = await list(current);
  const found = await findBranches(deps, current);
  const branches: NonNullable<BackupsListResult['branches']> = [];
  for (const { fingerprint, report } of found) {
    const { snapshots, archive } = fingerprint === current ? own : await list(fingerprint);
    branches.push({ ...report, snapshots, ...(archive && { archive }) });
  }
  const stored = await readStoredRetention(deps.backups.repository, String(current));
  const problems = found.flatMap((branch) => branch.problems);
  const describe = (branch: (typeof branches)[number]): string[] => {
    const { snapshots, archive, restorePoints, state } = branch;
    return [
      snapshots.length === 0
        ? `${own.repository} holds no snapshot of this ${branches.length > 1 ? 'branch' : 'cluster'}.`
        : snapshotTable(app, branch, 'registers'),
      ...(archive === undefined ? [] : archiveText(archive, state)),
      ...(restorePoints === 0 ? [] : [`Restore points: ${restorePoints}`]),
    ];
  };
  const result: BackupsListResult = { ...own, retention: stored.policy, branches };
  app.out.result(result, () =>
    [
      ...branchesText(branches, describe),
      ...problems.map(({ key, problem }) => `DAMAGED ${key}: ${problem}`),
      ...retentionText(stored),
    ].join('\n'),
  );
  const isIntact = !branches.some(isDamaged) && problems.length === 0 && stored.damage === undefined;
  return isIntact ? EXIT.done : EXIT.attention;
}

type Listed = Pick<BackupsListResult, 'snapshots' | 'archive'>;

function isDamaged({ snapshots, archive }: Listed): boolean {
  return snapshots.some(({ state }) => state === 'damaged') || (archive?.problems.length ?? 0) > 0;
}

function snapshotTable({ out }: Cli, { snapshots }: Listed, contents: 'registers' | 'segments'): string {
  const rows = snapshots.map((one) => [
    one.id,
    one.takenAt === undefined ? '' : momentText(one.takenAt),
    versionsText(one.registers ?? {}) || String(one.segments ?? ''),
    one.state === 'sound' ? 'ok' : `DAMAGED: ${one.problem ?? ''}`,
  ]);
  return out.table(['snapshot', 'taken', contents, ''], rows);
}

/** `backups show ID`: one snapshot as it is stored, its digest checked. */
export const backupsShowCommand: Command<Cli & Clusters> = async (app, [id = '']) => {
  const result = await showBackup(backupDeps(await app.connect()), id);
  app.out.result(result, () => JSON.stringify(result.document, undefined, 2));
  return EXIT.done;
};

/** `backups diff FROM TO`: what changed in the chain between two snapshots. */
export const backupsDiffCommand: Command<Cli & Clusters> = async (app, [from = '', to = '']) => {
  const result = await diffBackups(backupDeps(await app.connect()), { from, to });
  app.out.result(result, () =>
    result.changes.length === 0
      ? `${result.from} and ${result.to} hold the same chain.`
      : result.changes.map(({ message }) => message).join('\n'),
  );
  return EXIT.done;
};

/** Reads and checks every snapshot in the repository. Damaged snapshots are included in the list. */
export async function listBackups(
  deps: BackupDeps,
  options: { readonly logs?: readonly LogId[] } = {},
): Promise<BackupsListResult> {
  const configSavedAt = (await deps.snapshots.loadConfig())?.savedAt ?? null;
  const logs = await mapLogs(deps, options.logs, async ({ snapshots }, logId, listed) => {
    const listing: Pick<BackupsListResult, 'snapshots' | 'fences'> = { snapshots: [], fences: [] };
    for await (const found of snapshots.documents(logId, listed)) {
      const { generation, version } = found.ref;
      const named = { id: formatId(found.ref), logId, generation, version };
      if ('problem' in found) listing.snapshots.push({ ...named, state: 'damaged', problem: found.problem });
      else if (found.document.kind === 'fence')
        listing.fences.push({ ...named, recovery: found.document.recovery });
      else if (found.document.kind === 'snapshot') {
        const { takenAt, writtenBy, chain } = found.document;
        const about = { takenAt, writtenBy, segments: chain.segments.length, trimPoint: chain.trimPoint };
        listing.snapshots.push({ ...named, state: 'sound', ...about, sizeBytes: found.sizeBytes });
      }
    }
    return listing;
  });
  return {
    repository: deps.snapshots.repository.url,
    snapshots: logs.flatMap(({ snapshots }) => snapshots),
    fences: logs.flatMap(({ fences }) => fences),
    configSavedAt,
  };
}

/** Returns one snapshot as it is stored. See `findSnapshot` for the format of `id`. */
export async function showBackup(deps: BackupDeps, id: string): Promise<BackupsShowResult> {
  const ref = await findSnapshot(deps, id);
  const document = await deps.snapshots.read(ref);
  return {
    id: formatId(ref),
    ...ref,
    repository: deps.snapshots.repository.url,
    document: JSON.parse(toJson(document)) as Record<string, unknown>,
  };
}

/** What changed from one snapshot to another. */
export async function diffBackups(
  deps: BackupDeps,
  { from, to }: { readonly from: string; readonly to: string },
): Promise<BackupsDiffResult> {
  const [before, after] = [await findSnapshot(deps, from), await findSnapshot(deps, to)];
  const [older, newer] = [await deps.snapshots.read(before), await deps.snapshots.read(after)];
  return {
    repository: deps.snapshots.repository.url,
    from: formatId(before),
    to: formatId(after),
    changes: diffChains(older.chain, newer.chain),
  };
}

/** Describes the changes from one chain of a log to another. Pure. */
export function diffChains(from: Chain, to: Chain): ChainChange[] {
  const changes: ChainChange[] = [];
  const add = (change: ChainChange['change'], message: string) => changes.push({ change, message });
  const [before, after] = [describeGeneration(from.generation), describeGeneration(to.generation)];
  if (!sameGeneration(from.generation, to.generation))
    add('generation', `A recovery changed the generation from ${before} to ${after}.`);
  const [was, is] = [from, to].map(({ segments }) => new Map(segments.map((one) => [one.index, one])));
  const indexes = new Set([...from.segments, ...to.segments].map(({ index }) => index).sort((a, b) => a - b));
  for (const index of indexes) changes.push(...segmentChange(index, was?.get(index), is?.get(index), to));
  if (from.trimPoint !== to.trimPoint)
    add('trimPoint', `The trim point moved from ${from.trimPoint} to ${to.trimPoint}.`);
  for (const store of to.retired)
    if (!from.retired.includes(store)) add('storeRetired', `Store ${store} was retired.`);
  for (const store of from.retired)
    if (!to.retired.includes(store)) add('storeReturned', `Store ${store} is no longer listed as retired.`);
  if (!same(from.nextRules, to.nextRules)) add('rules', 'The rules for the next loglet changed.');
  if (!same(from.snapshots, to.snapshots))
    add('snapshots', `The snapshot mode changed from ${from.snapshots.mode} to ${to.snapshots.mode}.`);
  if ((from.frozen ?? false) !== (to.frozen ?? false))
    add('frozen', `Trimming and garbage collection are ${to.frozen ? 'frozen' : 'allowed again'}.`);
  for (const loglet of to.dismissed ?? [])
    if (!from.dismissed?.includes(loglet))
      add('dismissed', `The entries of loglet ${loglet}, which is not in the chain, were dismissed.`);
  return changes;
}

function segmentChange(
  index: number,
  before: Segment | undefined,
  after: Segment | undefined,
  to: Chain,
): ChainChange[] {
  if (before === undefined && after !== undefined)
    return [{ change: 'segmentAdded', index, message: `Segment ${index} was added: ${describe(after)}.` }];
  if (before !== undefined && after === undefined) {
    const isTrimmed = before.end !== undefined && before.end <= to.trimPoint;
    const why = isTrimmed ? 'was removed by trimming' : 'is missing although it was not trimmed';
    return [{ change: 'segmentRemoved', index, message: `Segment ${index} ${why}: ${describe(before)}.` }];
  }
  if (before === undefined || after === undefined || same(before, after)) return [];
  const { end: _, ...rest } = after;
  if (before.end === undefined && after.end !== undefined && same(before, rest))
    return [{ change: 'segmentEnded', index, message: `Segment ${index} ends at ${after.end}.` }];
  const message = `Segment ${index} changed from ${describe(before)} to ${describe(after)}.`;
  return [{ change: 'segmentChanged', index, message }];
}

function describe({ logletId, start, end, nodeset, durability, loss, archive, copies }: Segment): string {
  const servers = nodeset.map(({ serverId }) => serverId).join(', ');
  const range = `[${start}, ${end ?? '…'})`;
  const lost = loss === undefined ? '' : `, loss accepted from ${loss.from}`;
  const retained = archive === undefined ? '' : ', read from the repository';
  const later =
    copies === undefined ? '' : `, later copies on ${copies.map((one) => one.serverId).join(', ')}`;
  return (
    `loglet ${logletId} ${range} on ${servers}, ${describeDurability(durability)}` +
    `${lost}${retained}${later}`
  );
}

function same(a: unknown, b: unknown): boolean {
  return canonicalJson(a) === canonicalJson(b);
}
