import { isDeepStrictEqual } from 'node:util';
import { asFailure, type Failure, isFailure } from '../../core/errors.ts';
import type { Difference } from '../../core/findings/differences.ts';
import type { StoreInUse } from '../../core/restate/nodes/storeInUse.ts';
import { listOf } from '../../core/text.ts';
import type { CheckResults } from '../../repository/checks/documents.ts';
import { recordStoreInUse } from '../../repository/checks/storeMismatch.ts';
import { openStoreRecords, type StoreRecord } from '../../repository/checks/storeRecord.ts';
import {
  compareMembers,
  describeForced,
  describeMove,
  describeRecordedMembers,
  describeStillRunning,
  findFormerStore,
  toStoreRecord,
} from '../metastore/memberList/compare.ts';
import { describeConfiguredStore } from '../metastore/memberList/configured.ts';
import { listStillRunning } from '../metastore/memberList/formerStore.ts';
import { readMemberList } from '../metastore/memberList/read.ts';
import { listUnknownVoters } from '../metastore/unlistedMembers.ts';
import type { AnyConnection } from './connection.ts';

/**
 * The one comparison of the configuration file with the cluster as it is now, and as it was at the last backup.
 * `doctor`, `assess`, the backups and every plan report its result.
 */

export interface Comparison {
  readonly differences: readonly Difference[];
  /** The changes that the operator must still make after a recovery of the MetaStore, as full sentences. */
  readonly tasks: readonly string[];
  /** The changes without which a restart of a member would undo such a recovery. */
  readonly restartFaults?: readonly string[] | undefined;
  /** Why the store could not list its members. */
  readonly failure?: Failure | undefined;
  /** Set if the nodes of a Restate cluster could not be asked. */
  readonly isIncomplete?: boolean;
  /** The store that the nodes of a Restate cluster have reported. */
  readonly inUse?: StoreInUse;
  /** The newest record in the repository, and the description of the running store if it differs from that. */
  readonly record?: StoreRecord | undefined;
  readonly unrecorded?: StoreRecord | undefined;
}

export const NO_DIFFERENCES: Comparison = { differences: [], tasks: [] };

interface CompareOptions {
  /** Limits the wait for each member, for a caller that must not be delayed by those that are down. */
  readonly patienceMs?: number;
  /** The newest record, if the caller has read it already. */
  readonly record?: StoreRecord | undefined;
}

/** Changes nothing. A store or a repository that cannot be read only leaves less to compare. */
export async function compareConfig(
  connection: AnyConnection,
  options: CompareOptions = {},
): Promise<Comparison> {
  if (connection.engine === 'native') return await compareStore(connection, options);
  const { compareRestate } = await import('../restate/observe/compareConfig.ts');
  const [store, { differences, isComplete, inUse }] = await Promise.all([
    compareStore(connection, options),
    compareRestate(connection, options.patienceMs ?? Infinity),
  ]);
  // The members of an etcd that the nodes do not use are of no interest.
  if (differences.some(({ subject }) => subject === 'store'))
    return { ...NO_DIFFERENCES, differences, inUse };
  return { ...store, differences: [...store.differences, ...differences], isIncomplete: !isComplete, inUse };
}

async function compareStore(
  connection: AnyConnection,
  { patienceMs = Infinity, record: known }: CompareOptions,
): Promise<Comparison> {
  const { metaStore, timeouts } = connection.config;
  const configured = describeConfiguredStore(metaStore);
  if (configured === undefined) return NO_DIFFERENCES;
  const config = { metaStore, timeouts: { requestMs: Math.min(patienceMs, timeouts.requestMs) } };
  const [reply, record] = await Promise.all([
    readMemberList(config).catch(asFailure),
    known ?? readStoreRecord(connection),
  ]);
  const [list, failure] = isFailure(reply) ? [undefined, reply] : [reply];
  const store = {
    ...configured,
    addresses: [...new Set([...configured.addresses, ...(list?.addresses ?? [])])].sort(),
  };
  const now = (connection.engine === 'native' ? connection.cluster : connection).clock.now();
  const former = findFormerStore(record, { ...store, identity: list?.identity }, now);
  const running = former ? await listStillRunning(former, config, list?.identity) : [];
  const old =
    former && running.length > 0 ? describeStillRunning({ ...former, addresses: running }) : undefined;
  const isSameStore = record?.addresses.some((address) => configured.addresses.includes(address));
  const members = list
    ? compareMembers(metaStore, list, record)
    : describeRecordedMembers(
        metaStore.kind,
        isSameStore ? listUnknownVoters({ metaStore, record }, []) : [],
      );
  const current = list && toStoreRecord(store, list, { previous: record, former, now });
  return {
    // `doctor` asks for the members of an etcd that the file describes only by its endpoints.
    differences: listOf(...(metaStore.kind === 'etcd' && !metaStore.members?.length ? [] : members), old),
    tasks: listOf(old?.message ?? (former && describeMove(former))),
    restartFaults: list && describeForced(list),
    failure,
    record,
    unrecorded: isDeepStrictEqual(current, record) ? undefined : current,
  };
}

/** Returns `undefined` if there is no record, or if it cannot be read. Other checks report a repository that fails. */
export async function readStoreRecord(connection: AnyConnection): Promise<StoreRecord | undefined> {
  const found = await openRecords(connection)?.newest().catch(asFailure);
  return isFailure(found) ? undefined : found;
}

/**
 * Saves the description of the running store, and returns whether it did. A store without registers may have started empty,
 * and must not displace the record of the members that still have the data.
 */
export async function recordStore(connection: AnyConnection, { unrecorded }: Comparison): Promise<boolean> {
  const records = openRecords(connection);
  if (records === undefined || unrecorded === undefined) return false;
  const isNative = connection.engine === 'native';
  const hasRegisters = isNative
    ? (await connection.cluster.metaStore.list()).length > 0
    : (await connection.cluster.registers.readAll()).size > 0;
  if (hasRegisters) await records.add(unrecorded, (isNative ? connection.cluster : connection).clock.now());
  return hasRegisters;
}

/** A backup of the registers records this too, but the nodes can lose the configured store without changing a register. */
export async function recordMismatch(connection: AnyConnection, { inUse }: Comparison): Promise<void> {
  if (connection.engine === 'native' || inUse === undefined) return;
  const { backups, fingerprint, clock } = connection;
  if (backups !== undefined && fingerprint !== undefined)
    await recordStoreInUse(backups.repository, fingerprint, { inUse, now: clock.now() });
}

/** Whether the running store differs from its record only in the revisions of its members. */
export function isOnlyProgress({ record, unrecorded }: Comparison): boolean {
  return isDeepStrictEqual({ ...unrecorded, revisions: {} }, { ...record, revisions: {} });
}

function openRecords(connection: AnyConnection): CheckResults<StoreRecord> | undefined {
  if (connection.engine === 'native') {
    const { snapshots, clusterId } = connection.cluster;
    return snapshots && openStoreRecords(snapshots.repository, clusterId);
  }
  const { backups, fingerprint } = connection;
  return backups && fingerprint !== undefined ? openStoreRecords(backups.repository, fingerprint) : undefined;
}
