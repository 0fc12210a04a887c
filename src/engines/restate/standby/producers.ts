import { isFailure } from '../../../core/errors.ts';
import { type FoundProducers, NO_PRODUCERS } from '../../../core/restate/application/producers.ts';
import { listKnownSubscriptions } from '../../../core/restate/application/subscriptions.ts';
import { hasIngestionApi } from '../../../core/restate/nodes/compatibility.ts';
import type { ArchivedRecord } from '../../../core/restate/restore/history.ts';
import type { StandbyCut, StandbyState } from '../../../core/restate/standby/standby.ts';
import { NODES } from '../../../core/restate/values.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { decodeNodes } from '../format/decode.ts';
import { decodeProducedEvent } from '../format/producers.ts';
import type { Records } from '../restore/kafkaOffsets.ts';
import { type LaterRecords, openLaterRecords } from '../restore/laterRecords.ts';
import { findProducers, showsNoProducer } from '../restore/producers.ts';
import { raise } from '../restore/registers.ts';
import type { Standby } from './context.ts';
import { readRegister } from './state.ts';
import { findSubscriptions } from './subscriptions.ts';

/**
 * Records whether production has had clients of the ingestion API up to the standby's cut. It spares a failover
 * the search before that cut if there are none, and warns of them if the repository is lost. The answer is the
 * register's version, so that it can only change from `none` to `some`.
 */
const PRODUCERS = 'vlog_dr_standby_producers';
const VERSIONS = { none: 1, some: 2 } as const;

export function noteProducers(context: Standby, answer: keyof typeof VERSIONS): Promise<void> {
  return raise(context, PRODUCERS, { version: VERSIONS[answer], bytes: Buffer.from(answer) });
}

export function hasIngestedEvent(records: readonly ArchivedRecord[]): boolean {
  const events = records.flatMap(({ body }) => decodeProducedEvent(body) ?? []);
  const samples = new Map(events.map((event) => [event.producer, event]));
  return [...samples.values()].some((event) => event.identify().subscription === undefined);
}

/** Searches production's past, unless that has been done. The replicator watches the later records. */
export async function searchProducersOnce(context: Standby, state: StandbyState): Promise<void> {
  if ((await context.cluster.registers.get(PRODUCERS)) !== undefined) return;
  const { producers, isComplete } = await search(context, state);
  if (producers.length > 0) await noteProducers(context, 'some');
  else if (isComplete) await noteProducers(context, 'none');
}

interface Failover extends Pick<StandbyState, 'source' | 'cut'> {
  /** The records that the replicator has not seen contain an event of the ingestion API. */
  readonly hasNewEvents: boolean;
}

/** Lists the producers that must be rewound after a failover. A failover must not depend on the repository. */
export async function findFailoverProducers(
  context: Standby,
  failover: Failover,
  readsArchive: boolean,
): Promise<FoundProducers> {
  const noted = failover.hasNewEvents
    ? VERSIONS.some
    : (await context.cluster.registers.get(PRODUCERS))?.version;
  // A standby is seeded only on nodes that are as new as production, and receives no record of a newer release.
  const { nodes } = await readRegister(context.cluster, NODES, decodeNodes);
  const hasApi = hasIngestionApi({ versions: nodes.flatMap(({ version }) => version ?? []) });
  const none = { ...NO_PRODUCERS, hasIngestionApi: hasApi };
  if (noted === VERSIONS.none && !(hasApi && readsArchive)) return none;
  let found: FoundProducers = { producers: [], isComplete: false };
  try {
    // The standby has seen nothing of the backups that follow a gap or a rollback.
    if (noted === VERSIONS.none && (await showsNoProducer(await openLater(context, failover)))) return none;
    if (readsArchive) found = await search(context, failover);
  } catch (error) {
    if (!isFailure(error)) throw error;
  }
  const isComplete = found.isComplete || (!hasApi && noted === undefined);
  return { ...found, isComplete, hasIngestionApi: hasApi };
}

async function search(
  context: Standby,
  state: Pick<StandbyState, 'source' | 'cut'>,
): Promise<FoundProducers> {
  const records = await openRecords(context, state.source, state.cut);
  const subscriptions = await findSubscriptions(context, state, false);
  const later = await openLater(context, state);
  return await findProducers(records, state.cut, listKnownSubscriptions(subscriptions), later);
}

function openLater(
  { backups }: Standby,
  { source, cut }: Pick<StandbyState, 'source' | 'cut'>,
): Promise<LaterRecords> {
  return openLaterRecords(backups, { source: BigInt(source.fingerprint) }, cut);
}

/** Opens the archive, with the newest base that precedes the cut. */
async function openRecords(
  { backups }: Standby,
  source: StandbyState['source'],
  cut: StandbyCut,
): Promise<Records> {
  const fingerprint = BigInt(source.fingerprint);
  const archive = await new RecordArchive(backups.repository, fingerprint).open(source.history);
  const bases = new Bases(backups.repository, fingerprint);
  const ends = new Map(cut.logs.map(({ logId, end }) => [logId, end]));
  for (const ref of (await bases.list()).toReversed()) {
    const item = await bases.read(ref);
    if ('problem' in item) continue;
    const { base } = item;
    const precedes = base.logs.every(({ logId, settled }) => settled <= (ends.get(logId) ?? 0n));
    if (precedes && (base.history === source.history || base.id === source.base.id))
      return { bases, base, archive };
  }
  return { archive };
}
