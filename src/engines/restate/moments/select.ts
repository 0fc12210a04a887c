import { shellText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { type DrError, ignoreDrError, refusal } from '../../../core/errors.ts';
import { logId } from '../../../core/ids.ts';
import { formatTime, parseSelector } from '../../../core/moment.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { durationText, listOf } from '../../../core/text.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { listUncheckedSnapshots } from '../../../repository/restate/records/moments.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import type { RestateConnection } from '../connection.ts';
import { requireBackups } from '../connection.ts';
import { decodeSet } from '../format/decode.ts';
import { listWithoutJsonSchemas } from '../format/jsonSchemas.ts';
import { type CutSearch, checkPoint, findRestorable, type Restorable, type Search } from './cut.ts';
import { findLaterMoments } from './laterMoments.ts';
import { findPoint, listOwnLineage } from './lineage/findBranch.ts';
import { openRestatePoints } from './points.ts';
import { unknownMoment } from './relativeTime.ts';
import {
  countSnapshotBytes,
  type Damage,
  findDamagedChunks,
  readRegistersAt,
  SnapshotDamage,
  toDamage,
} from './source.ts';

/** Chooses the branch, the base and the cut of a moment, and checks the objects that they need. */

interface SelectOptions extends Pick<CutSearch, 'skipsSnapshots'> {
  readonly nearestProven?: boolean;
}

export interface Selected {
  readonly selection: Selection;
  /** The registers of the restored moment. */
  readonly old: FoundSet;
}

/** Resolves a restore point, a time or `latest`, and reads everything that it needs. */
export async function selectMoment(
  connection: RestateConnection,
  wanted: string,
  options: SelectOptions,
): Promise<Selected> {
  const selector = parseSelector(wanted);
  if (selector.kind !== 'point') return await selectTime(connection, selector.at, options);
  const point = await findPoint(connection, wanted);
  if (point === undefined) throw unknownMoment(connection, wanted);
  return await selectPoint(connection, point, options);
}

/**
 * Selects a moment without downloading its snapshots, and passes it to `restore`, which must begin with
 * `Loader.copySnapshots`. If anything is damaged, this selects again and reads every object. That finds an
 * older base, or names the latest moment that can really be restored.
 */
export async function useMoment<T>(
  connection: RestateConnection,
  { wanted, nearestProven }: { readonly wanted: string; readonly nearestProven: boolean },
  restore: (selected: Selected) => Promise<T>,
): Promise<T> {
  const selected = await ignoreDrError(
    () => selectMoment(connection, wanted, { nearestProven, skipsSnapshots: true }),
    'E_NOT_RESTORABLE',
  );
  try {
    if (selected !== undefined) return await restore(selected);
  } catch (error) {
    if (!(error instanceof SnapshotDamage)) throw error;
    connection.reporter.warn(`${error.message} Checking whether another base can be used.`);
  }
  return await restore(await selectMoment(connection, wanted, { nearestProven }));
}

/**
 * Reads everything that a point needs. Throws `E_NOT_RESTORABLE`, with the alternative, if an object is
 * unusable.
 */
async function selectPoint(
  connection: RestateConnection,
  point: RestatePoint,
  options: SelectOptions,
): Promise<Selected> {
  const context = { ...requireBackups(connection), ...options };
  const fingerprint = BigInt(point.cluster.fingerprint);
  if (point.base === undefined)
    throw refusal('E_NOT_RESTORABLE', {
      message: `The repository does not hold the data of restore point ${point.id}.`,
      hint:
        'Restore it onto copies of the nodes’ volumes: ' +
        `\`vlog-dr restore --to ${shellText([point.id])} --from volumes\`.`,
    });
  try {
    const named = { id: point.id, ...omitUndefined({ name: point.name }) };
    return await toSelected(context.backups, await checkPoint(context, fingerprint, point.base), {
      point: named,
      warnings: [],
    });
  } catch (error) {
    const damage = [toDamage(error)];
    const { found } = await findRestorable(context, fingerprint, point.base.at);
    throw notRestorable(`Restore point ${point.name ?? point.id}`, damage, found?.cut.at);
  }
}

/**
 * Reads everything that a point needs. Returns `undefined` if the repository does not hold the point's data.
 */
export async function verifyPointData(
  connection: RestateConnection,
  { base, cluster }: RestatePoint,
): Promise<{ readonly problems: readonly string[]; readonly bytes?: number } | undefined> {
  if (base === undefined) return undefined;
  const context = requireBackups(connection);
  const bases = new Bases(context.repository, BigInt(cluster.fingerprint));
  try {
    const { bytes } = await checkPoint(context, bases.fingerprint, base);
    return { problems: [], bytes };
  } catch (error) {
    // That check stops at the first damaged chunk, but the next backup must know all of them.
    const damage = [toDamage(error), ...(await findDamagedChunks(bases, bases.refOf(base)))];
    return { problems: [...new Set(damage.map(({ message }) => message))] };
  }
}

/**
 * `latest` chooses a proven cut automatically if that cut is at most this much earlier. The archive lags by
 * about as much anyway.
 */
const NEGLIGIBLE_MS = 1_000;

/** Reads everything that a moment needs. `Infinity` stands for the latest moment. */
export async function selectTime(
  connection: RestateConnection,
  wanted: number,
  options: SelectOptions,
): Promise<Selected> {
  const { nearestProven = false } = options;
  const context = { ...requireBackups(connection), ...options };
  const title = wanted === Infinity ? 'The latest moment' : formatTime(wanted);
  const { found, damage, isShortened } = await searchLineage(connection, context, wanted);
  const isShort = isShortened || (wanted !== Infinity && !nearestProven && found?.cut.at !== wanted);
  const later = found?.cut.at === wanted ? [] : await findLaterMoments(connection, wanted, found);
  if (found === undefined || isShort || later.length > 0) {
    const unusable = new Map([...later, ...damage].map((one) => [one.key, one]));
    const mayBeStale = later.length > 0 && context.backups.repository.signed !== undefined;
    throw notRestorable(title, [...unusable.values()], found?.cut.at, mayBeStale);
  }
  const warnings = damage.map(({ message }) => `${message} This restore does not need it.`);
  const selected = await selectCut(connection, found, { ...options, wanted, warnings });
  return wanted === Infinity ? selected : withDistance(selected, wanted, found.cut.at);
}

/** The start of a warning that the result of a restore repeats. */
export const HAS_LATER_WORK = 'The cut also has some of the work';

/** Chooses between the cut that was found and an earlier, proven one. */
async function selectCut(
  connection: RestateConnection,
  found: Restorable,
  { wanted, warnings, ...options }: SelectOptions & Pick<Selection, 'warnings'> & { readonly wanted: number },
): Promise<Selected> {
  const { nearestProven = false } = options;
  const { backups } = requireBackups(connection);
  const { cut, proven } = found;
  const { mayReach = cut.at } = cut;
  const later =
    mayReach - cut.at > NEGLIGIBLE_MS &&
    `${HAS_LATER_WORK} between this moment and ${formatTime(mayReach)}. ` +
      'Check before you repeat a call of that period.';
  if (cut.proof !== undefined)
    return await toSelected(backups, found, { warnings: listOf(later, ...warnings) });
  const isClose = wanted === Infinity && cut.at - (proven?.at ?? 0) <= NEGLIGIBLE_MS;
  if (proven !== undefined && (nearestProven || isClose))
    return await toSelected(backups, { ...found, cut: proven }, { warnings });
  const point =
    proven === undefined
      ? await findPointBefore(connection, found.source.base.cluster.fingerprint, cut.at)
      : undefined;
  if (!nearestProven)
    return await toSelected(backups, found, {
      warnings,
      ...omitUndefined({ nearestProven: proven?.at ?? point?.at }),
    });
  if (point !== undefined) return await selectPoint(connection, point, options);
  throw refusal('E_NOT_RESTORABLE', {
    message: `No cut up to ${formatTime(cut.at)} can be proven consistent.`,
    hint: 'Plan again without `--nearest-proven`.',
  });
}

/** `--nearest-proven` also goes back across a gap of the archive, which may be hours long. */
function withDistance({ selection, old }: Selected, wanted: number, coveredUntil: number): Selected {
  if (selection.at >= wanted) return { selection, old };
  const reason =
    coveredUntil < wanted
      ? `The repository has no moment between ${formatTime(coveredUntil)} and that time.`
      : 'No later cut up to that time is proven.';
  const distance =
    `This moment is ${durationText(wanted - selection.at)} before the requested time, ` +
    `${formatTime(wanted)}. ${reason}`;
  return { selection: { ...selection, warnings: [distance, ...selection.warnings] }, old };
}

/**
 * Searches the cluster that ran at the wanted time. An earlier release dated a restore by the operator's
 * clock, so that date decides only if no cluster's bases and records do.
 */
async function searchLineage(
  connection: RestateConnection,
  context: CutSearch,
  wanted: number,
): Promise<Search> {
  let byDate: Search | undefined;
  for await (const { fingerprint, since } of listOwnLineage(connection)) {
    const bases = await new Bases(context.backups.repository, fingerprint).list();
    if (wanted === Infinity && bases.length === 0) continue;
    const search = await findRestorable(context, fingerprint, wanted);
    if (search.found !== undefined) return search.found.cut.at === wanted ? search : (byDate ?? search);
    if (since > wanted) continue;
    byDate ??= search;
    const isDamaged = search.damage.length > 0 && bases.some(({ at }) => at <= wanted);
    if (wanted === Infinity || isDamaged) break;
  }
  return byDate ?? { damage: [], isShortened: false };
}

async function findPointBefore(
  connection: RestateConnection,
  fingerprint: string,
  at: number,
): Promise<RestatePoint | undefined> {
  const points = openRestatePoints(connection);
  for (const ref of (await points.list(fingerprint)).toReversed()) {
    const item = ref.at <= at ? await points.read(ref) : undefined;
    if (item !== undefined && 'point' in item && item.point.engine === 'restate' && item.point.base)
      return item.point;
  }
  return undefined;
}

const STALE_KEYS =
  'If the keys were rotated, configure the newest ones under `repository.keys`, and plan again.';

function notRestorable(
  title: string,
  damage: readonly Damage[],
  latest: number | undefined,
  mayBeStale = false,
): DrError {
  const reasons =
    damage.length > 0 ? damage.map(({ message }) => message) : ['The repository does not cover it.'];
  const alternative =
    latest === undefined
      ? 'No earlier moment of this cluster can be restored either.'
      : `The latest moment that can still be restored is ${formatTime(latest)}.`;
  const run = mayBeStale ? 'To give up the later work instead, run' : 'Run';
  const advice =
    latest === undefined
      ? '`vlog-dr backups list` and `vlog-dr restore-point list` show what the repository holds.'
      : `${run} \`vlog-dr restore --to ${shellText([formatTime(latest)])}\`.`;
  return refusal('E_NOT_RESTORABLE', {
    message: `${title} cannot be restored. ${reasons.join(' ')} ${alternative}`,
    hint: mayBeStale ? `${STALE_KEYS} ${advice}` : advice,
    context: { objects: damage.map(({ key }) => key), latestRestorable: latest ?? null },
  });
}

async function toSelected(
  backups: SetBackups,
  { source, cut, assumesIdleFrom, assumesClockAhead }: Restorable,
  rest: Pick<Selection, 'point' | 'nearestProven' | 'warnings'>,
): Promise<Selected> {
  const { bases, base, archive } = source;
  const { records, services } = cut.inForce;
  const registers = await readRegistersAt(backups, source, records);
  const withoutJsonSchemas = listWithoutJsonSchemas(registers.get(SCHEMA));
  const { set: old, damaged } = decodeSet('backup', `base ${base.id}`, registers);
  if (old.nodes === undefined || old.chains === undefined || old.table === undefined)
    throw refusal('E_BAD_SNAPSHOT', {
      message: `The registers of base ${base.id} cannot be used. ${damaged.join(' ')}`,
    });
  const uncheckedSnapshots = listUncheckedSnapshots(base);
  const selection: Selection = {
    ...rest,
    at: cut.at,
    ...omitUndefined({ proof: cut.proof, assumesIdleFrom, assumesClockAhead }),
    ...(uncheckedSnapshots.length > 0 && { uncheckedSnapshots }),
    services: { ...services, ...(withoutJsonSchemas.length > 0 && { withoutJsonSchemas }) },
    source: {
      repository: bases.repository.url,
      fingerprint: base.cluster.fingerprint,
      base: { id: base.id, at: base.at },
      ...omitUndefined({ history: archive?.history.number }),
      ...(records.length > 0 && { registerRecords: records }),
    },
    logs: base.logs.map((log) => {
      const count = cut.fillers?.get(log.logId);
      return {
        logId: logId(String(log.logId)),
        from: log.from,
        end: cut.ends.get(log.logId) ?? log.end,
        snapshotBytes: countSnapshotBytes({ logs: [log] }),
        ...(count !== undefined && { fillers: { count } }),
      };
    }),
    replication: old.chains.defaultReplication ?? { node: 1 },
  };
  return { selection, old };
}
