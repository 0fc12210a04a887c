import { holds } from '../../../../src/core/archive.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { ignorePortError } from '../../../../src/core/errors.ts';
import type { LogId, LogletId, Position } from '../../../../src/core/ids.ts';
import { formatTime } from '../../../../src/core/moment.ts';
import { observeArchive } from '../../../../src/engines/assess/nativeArchive.ts';
import { viewWithBatches } from '../../../../src/repository/native/moments/batchedEntries.ts';
import { reportArchive } from '../../../../src/repository/native/moments/check.ts';
import { viewIncomplete } from '../../../../src/repository/native/moments/incomplete.ts';
import { listNeededSpans, type Moment } from '../../../../src/repository/native/moments/moment.ts';
import { listMoments } from '../../../../src/repository/native/moments/moments.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import type { Bucket } from '../bucket.ts';
import { restoreTo } from '../commands.ts';
import { type History, requireEntries } from '../oracle.ts';
import {
  acknowledgedBefore,
  type ClientRecord,
  includes,
  type KnownEntry,
  outside,
  readAll,
  withoutTrimmed,
} from '../record.ts';
import { Site } from '../site.ts';

/** The clients' record when a moment was first listed. A later loss does not reduce what the moment owes. */
export type MomentClaim = Pick<ClientRecord, 'entries' | 'trims'>;

/** The logs as a moment has them. */
interface State {
  readonly found: readonly KnownEntry[];
  readonly ends: ReadonlyMap<LogId, Position>;
  /** The logs that are declared incomplete. They owe only the entries before their ends. */
  readonly excused?: readonly LogId[] | undefined;
}

type StoredEntry = KnownEntry & { readonly logletId: LogletId };

/** A moment is dated before the request that fixes its ends, so it may hold entries from that much later. */
const MAX_POLL_MS = 1_100;
const RESTORES = 'a listed moment can be restored';

/** Reads every intact entry in the cluster's data objects and batches. */
export async function readStored({ world, bucket, clusterId }: Site): Promise<StoredEntry[]> {
  const view = await viewWithBatches({ repository: bucket.open(), clusterId });
  const stored: StoredEntry[] = [];
  for (const logId of world.logIds)
    for await (const named of view.names(logId)) {
      if (named.kind !== 'object') continue;
      const { logletId, object } = named;
      for (const { position, payload } of (await ignorePortError(() =>
        view.readObject(logId, logletId, object),
      )) ?? [])
        stored.push({ logId, logletId, position, text: Buffer.from(payload).toString() });
    }
  return stored;
}

/** Compares every moment and its stored entries with the clients' record. Returns the complete ones. */
export async function checkMoments(history: History): Promise<Moment[]> {
  const { world, site, record, moments: claims } = history;
  const { bucket, clusterId } = site;
  const moments = await toArray(listMoments({ repository: bucket.open(), clusterId }));
  const incomplete = await toArray(listMoments(viewIncomplete({ repository: bucket.open(), clusterId })));
  const stored = moments.length + incomplete.length === 0 ? [] : await readStored(site);
  const current = { entries: [...record.entries], trims: [...record.trims] };
  for (const moment of [...moments, ...incomplete]) {
    const claim = claims.get(moment.id) ?? current;
    if (claim === current)
      world.note(`${moment.incomplete ? 'incomplete ' : ''}moment checked`, `${moment.id} at ${moment.at}`);
    claims.set(moment.id, claim);
    const spans = [...moment.logs.values()].flatMap(listNeededSpans);
    const found = stored.filter((entry) =>
      spans.some((span) => span.logletId === entry.logletId && holds([span], entry.position)),
    );
    const ends = new Map([...moment.logs].map(([logId, { end }]) => [logId, end]));
    const excused = incomplete.includes(moment) ? moment.incomplete : [];
    checkState(history, { ...claim, at: moment.at }, { found, ends, excused });
  }
  return moments;
}

function checkState(history: History, claim: MomentClaim & { readonly at: number }, state: State): void {
  const { world, record } = history;
  const { found } = state;
  const needed = listNeeded(history, claim, state);
  const causes = found.flatMap(({ text }) => record.causes.get(text) ?? []);
  requireEntries(world, 'a moment has no effect without its cause', {
    owed: causes.filter((cause) => includes(needed, cause)),
    found,
  });
  const owed = acknowledgedBefore(needed, claim.at - world.clockErrorMs);
  requireEntries(world, 'a moment holds what was acknowledged before it', { owed, found });
  if (world.skewsMs.some((skewMs) => skewMs !== 0)) return;
  const late = claim.entries.find(
    (entry) => (entry.sentAt ?? 0) > claim.at + MAX_POLL_MS && includes(found, entry),
  );
  world.require(
    'a moment holds nothing from long after it',
    late === undefined,
    `${claim.at} holds ${late?.text}`,
  );
}

/** A trim excuses entries only if the state reaches its checkpoint, or if that checkpoint was given up. */
function listNeeded({ site }: History, claim: MomentClaim, { ends, excused }: State): KnownEntry[] {
  const entries = claim.entries.filter(
    ({ logId, position }) => !excused?.includes(logId) || position < (ends.get(logId) ?? 0n),
  );
  const effective = claim.trims.filter(
    ({ checkpoint }) =>
      checkpoint.position < (ends.get(checkpoint.logId) ?? 0n) || !includes(entries, checkpoint),
  );
  return outside(withoutTrimmed(entries, effective), [...site.bucket.damage.values()]);
}

/** A restore costs as much as the rest of a round, so only every tenth call restores all distinct moments. */
export async function restoreMoments(history: History, moments: readonly Moment[]): Promise<void> {
  const { world, site } = history;
  const isListed = (await listRestorable(site, site.bucket, moments)).length === moments.length;
  world.require(
    'intact moments are listed as restorable',
    isListed || site.bucket.damage.size > 0,
    'some are not',
  );
  const distinct = [...new Map(moments.map((moment) => [fingerprint(moment), moment])).values()];
  for (const { at } of world.rng.chance(0.1) ? distinct : world.rng.some(distinct, 1))
    await restoreMoment(history, site.bucket.copy(), { to: at, promisedAt: at });
}

function fingerprint({ logs }: Moment): string {
  return toJson([...logs.values()]);
}

/** After damage, a time that is still listed must restore. `latest` may fail, but must not be incomplete. */
export async function restoreAfterDamage(history: History, moments: readonly Moment[]): Promise<void> {
  const { world, site } = history;
  const bucket = site.bucket.copy();
  const spoiled = bucket.spoilOne(new RegExp(`${site.clusterId}/.*\\.(batch|index|open|entries)$`));
  const before = new Map(moments.map((moment) => [moment.id, fingerprint(moment)]));
  for await (const moment of listMoments({ repository: bucket.open(), clusterId: site.clusterId }))
    world.require(
      'damage changes no moment',
      fingerprint(moment) === (before.get(moment.id) ?? fingerprint(moment)),
      moment.id,
    );
  const times = await listRestorable(site, bucket, moments);
  // `assess` does not read every index, so it may overlook a damaged one.
  if (!spoiled.endsWith('.index')) {
    const promised = (await listAssessed(history, bucket, moments)).filter((at) => !times.includes(at));
    world.require('assess promises only listed moments', promised.length === 0, `${spoiled}: ${promised}`);
  }
  // Listed ranges bridge short interruptions, so an earlier moment may replace a lost one.
  for (const to of world.rng.some(times.slice(-3), world.hasRivalMoments ? 3 : 1))
    await restoreMoment(history, bucket.copy(), { to, promisedAt: 0 });
  if (times.length < moments.length) await restoreMoment(history, bucket, { to: 'latest' });
}

/** Returns the times of those moments that are in the ranges which `backups list` shows as restorable. */
async function listRestorable(
  { clusterId }: Site,
  bucket: Bucket,
  moments: readonly Moment[],
): Promise<number[]> {
  const { archive } = await reportArchive({ repository: bucket.open(), clusterId });
  return listTimesIn(archive?.restorable, moments);
}

/** Like `listRestorable`, for `assess`. */
async function listAssessed({ world, site }: History, bucket: Bucket, moments: readonly Moment[]) {
  const archive = { repository: bucket.open(), clusterId: site.clusterId };
  const state = await observeArchive({ archive, clock: { now: () => world.scheduler.now } }, undefined);
  return listTimesIn(state?.report?.restorable, moments);
}

function listTimesIn(ranges: readonly { from: number; until: number }[] = [], moments: readonly Moment[]) {
  return moments
    .map(({ at }) => at)
    .filter((at) => ranges.some(({ from, until }) => from <= at && at <= until));
}

interface Request {
  readonly to: number | 'latest';
  /** The result must hold the entries that were acknowledged before this time. Without it, the restore may fail. */
  readonly promisedAt?: number;
  readonly acceptLoss?: readonly LogId[];
}

/** Runs `restore --to` on empty servers, with the configuration of the lost cluster, and checks the result. */
export async function restoreMoment(
  history: History,
  bucket: Bucket,
  { to, promisedAt, acceptLoss }: Request,
): Promise<Site | undefined> {
  const { world, record } = history;
  const site = new Site(world, bucket, history.site);
  const plan = await world.attempt(
    restoreTo(site, to === 'latest' ? to : formatTime(to), { acceptLoss: new Set(acceptLoss) }),
  );
  if (plan === undefined) {
    world.require(RESTORES, promisedAt === undefined, `the restore to ${to} failed`);
    return undefined;
  }
  const { id, at } = plan.point;
  if (plan.needs.length > plan.given.length) {
    world.require(RESTORES, promisedAt === undefined || bucket.damage.size > 0, `${id} lacks entries`);
    world.note('damaged moment refused');
    return undefined;
  }
  world.note('moment restored', `${id} for ${to}`);
  world.require(RESTORES, to === 'latest' || at <= to, `the restore to ${to} selects ${at}`);
  const state = {
    found: await readAll(site),
    excused: acceptLoss,
    ends: new Map(plan.logs.map(({ logId, end }) => [logId, end])),
  };
  // The command may also select a restore point.
  const claim = history.moments.get(id);
  if (claim !== undefined) checkState(history, { ...claim, at }, state);
  // A total loss clears the record's trims, but they still apply to the moments from before it.
  const known = { entries: record.entries, trims: [...record.trims, ...(claim?.trims ?? [])] };
  const owed = acknowledgedBefore(listNeeded(history, known, state), (promisedAt ?? 0) - world.clockErrorMs);
  requireEntries(world, 'a restore selects the newest moment', { owed, found: state.found });
  return site;
}
