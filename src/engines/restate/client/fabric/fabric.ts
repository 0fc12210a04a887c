import { largest } from '../../../../core/compare.ts';
import { isPortError, PortError } from '../../../../core/errors.ts';
import { splitLogletId } from '../../../../core/restate/logs/loglets.ts';
import type { NewRecord, StoredRecord } from '../../../../core/restate/logs/records.ts';
import { systemClock } from '../../../../system/machine.ts';
import { retry } from '../../../../system/retry.ts';
import type { LogletWrite, RecordAccess, RecordBatch } from '../../cluster.ts';
import { encodeFields, encodeMessage, type Field, lengthPrefixed, Message } from '../../format/bilrost.ts';
import { readFlexbuffer } from '../../format/flexbufferReader.ts';
import { encodeFlexbuffers, recordIn } from '../../format/flexbuffers.ts';
import { encodeStoredRecords, skipStoredRecords } from '../../format/storedRecords.ts';
import type { RestateClient } from '../client.ts';
import { type FabricCall, FabricConnection, OversizedReply } from './connection.ts';

const SERVICE = {
  logServerData: 26,
  logServerMeta: 27,
  sequencerMeta: 45,
  partitionManager: 54,
  partitionLeader: 55,
} as const;
/** The statuses in a log-server's reply, by their numbers. */
const STATUSES = [
  'unknown',
  'ok',
  'disabled',
  'dropped',
  'sealed',
  'sealing',
  'of another sequencer',
  'out of bounds',
  'malformed',
];
const READ_BYTES = 4 * 1024 * 1024;
/** A log-server declines the first call for a loglet while it loads it. */
const TRIES = 5;
const RETRY_MS = 100;

/**
 * Reads and writes the records of a cluster through its fabric. Reads and stores share a separate
 * connection to each node, so that a large message delays no other call.
 */
export class Fabric implements RecordAccess {
  readonly #client: RestateClient;
  readonly #timeoutMs: number;
  readonly #connections = new Map<string, Promise<FabricConnection>>();

  constructor(client: RestateClient, timeoutMs: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
  }

  async read(...[address, range]: Parameters<RecordAccess['read']>): Promise<RecordBatch> {
    const { logletId, from, to, maxBytes = READ_BYTES, previousBytes, maxReplyBytes, partitionKey } = range;
    // A log-server always returns the first record, whatever its size, so a strict read begins one record
    // early.
    const isStrict = previousBytes !== undefined && from > 1n;
    const fields: Field[] = [
      [1, requestHeader(logletId, 0n)],
      [2, isStrict ? maxBytes + previousBytes : maxBytes],
      ...(partitionKey === undefined ? [] : [[3, encodeKey({ partitionKey })] as const]),
      [4, isStrict ? from - 1n : from],
      [5, to],
    ];
    const call = { service: SERVICE.logServerData, type: 'GetRecords', changes: false, maxReplyBytes };
    const payload = encodeMessage(fields);
    try {
      const reply = await this.#callLogServer(address, { ...call, sortCode: logletId, payload }, ['ok']);
      return decoded(address, () => decodeBatch(reply, range));
    } catch (error) {
      if (!(error instanceof OversizedReply)) throw error;
      return { records: [], next: from, isFull: true, isOversized: true };
    }
  }

  async askSequencer(address: string, logletId: bigint): ReturnType<RecordAccess['askSequencer']> {
    const { logId, index } = splitLogletId(logletId);
    const header = encodeMessage([
      [1, logId],
      [2, index],
      [3, logletId],
    ]);
    const reply = await this.#call(address, {
      service: SERVICE.sequencerMeta,
      type: 'GetSequencerState',
      sortCode: logletId,
      payload: encodeMessage([[1, header]]),
      changes: false,
    });
    return decoded(address, () => {
      const state = reply.message(1);
      // The third field is present only if the node declines.
      return state.has(3) || !state.has(1)
        ? undefined
        : { tail: state.number(1), sealed: state.number(2) > 0n };
    });
  }

  async store(
    ...[address, loglet, { firstOffset, records, createdAt }]: Parameters<RecordAccess['store']>
  ): Promise<void> {
    const stamped = records.map((record) => ({
      createdAt: BigInt(createdAt) * 1_000_000n,
      keys: encodeKey(record),
      body: record.body,
    }));
    await this.storeEncoded(address, loglet, { firstOffset, encoded: encodeStoredRecords(stamped) });
  }

  async storeEncoded(...[address, loglet, batch]: Parameters<RecordAccess['storeEncoded']>): Promise<void> {
    // No record is declared committed, so the log-server accepts no gap, and its tail shows what it holds.
    const call = { ...toStoreCall(loglet, batch, 1n), isPipelined: true };
    const reply = await this.#call(address, call);
    const tail = decoded(address, () => reply.message(1).number(1));
    // Only the sequencer may write below the tail.
    const overlaps = readStatus(address, reply) === 'of another sequencer' && tail > batch.firstOffset;
    if (!overlaps) return assertStatus(address, call, reply, ['ok']);
    const encoded = skipStoredRecords(batch.encoded, Number(tail - batch.firstOffset));
    if (encoded.length > 0) await this.storeEncoded(address, loglet, { firstOffset: tail, encoded });
  }

  async feed(
    ...[address, loglet, { firstOffset, records }]: Parameters<RecordAccess['feed']>
  ): Promise<void> {
    const call = toStoreCall(loglet, { firstOffset, encoded: encodeStoredRecords(records) }, firstOffset);
    await this.#callLogServer(address, call, ['ok']);
  }

  async repair(
    ...[address, loglet, { firstOffset, records }]: Parameters<RecordAccess['repair']>
  ): Promise<void> {
    const batch = { firstOffset, encoded: encodeStoredRecords(records) };
    await this.#callLogServer(address, toStoreCall(loglet, batch, firstOffset, IGNORE_SEAL), ['ok']);
  }

  async seal(address: string, loglet: LogletWrite, tail: bigint): Promise<void> {
    const payload = encodeMessage([
      [1, requestHeader(loglet.logletId, tail)],
      [2, encodeSequencer(loglet)],
    ]);
    const call = {
      service: SERVICE.logServerMeta,
      type: 'Seal',
      sortCode: loglet.logletId,
      payload,
      changes: true,
    };
    await this.#callLogServer(address, call, ['ok', 'sealed']);
  }

  async append(address: string, partitionId: number, records: readonly NewRecord[]): Promise<void> {
    const encoded = records.map((record) =>
      lengthPrefixed(
        encodeMessage([
          [1, encodeKey(record)],
          [2, record.body],
        ]),
      ),
    );
    const payload = encodeMessage([[1, Buffer.concat(encoded)]]);
    const call = {
      service: SERVICE.partitionLeader,
      type: 'IngestRequest',
      sortCode: BigInt(partitionId),
      payload,
      changes: true,
    };
    const reply = await this.#call(address, call);
    if (decoded(address, () => reply.message(1).has(1))) return;
    throw new PortError('unavailable', {
      subject: `restate IngestRequest at ${address}`,
      message: `the node did not append to partition ${partitionId}; it may not be the leader`,
    });
  }

  async askLastReceived(
    address: string,
    partitionId: number,
    producer: bigint | string,
  ): Promise<bigint | undefined> {
    const id: Field =
      typeof producer === 'string'
        ? [1, Buffer.from(producer)]
        : [
            2,
            {
              message: [
                [0, producer >> 64n],
                [1, BigInt.asUintN(64, producer)],
              ],
            },
          ];
    const reply = await this.#call(address, {
      service: SERVICE.partitionLeader,
      type: 'DedupSequenceNrQueryRequest',
      sortCode: BigInt(partitionId),
      payload: encodeMessage([id]),
      changes: false,
    });
    if (decoded(address, () => reply.message(1).has(1)))
      return decoded(address, () => (reply.has(2) ? reply.number(2) : undefined));
    throw new PortError('unavailable', {
      subject: `restate DedupSequenceNrQueryRequest at ${address}`,
      message: `the node did not answer for partition ${partitionId}`,
    });
  }

  /** Returns the LSN of the new snapshot. Unlike the other messages, this one is in FlexBuffers. */
  async createSnapshot(address: string, partitionId: number, timeoutMs: number): Promise<bigint> {
    const reply = await (await this.#connect(address)).call({
      service: SERVICE.partitionManager,
      type: 'CreateSnapshotRequest',
      sortCode: BigInt(partitionId),
      payload: encodeFlexbuffers({ partition_id: BigInt(partitionId), min_target_lsn: null }).subarray(1),
      changes: true,
      timeoutMs,
    });
    const { Ok, Err } = recordIn(recordIn(decoded(address, () => readFlexbuffer(reply))).result);
    const lsn = recordIn(Ok).min_applied_lsn;
    if (typeof lsn === 'bigint') return lsn;
    throw new PortError('unavailable', {
      subject: `restate snapshot of partition ${partitionId} at ${address}`,
      message: String(recordIn(Err).SnapshotCreationFailed ?? 'the reply names no snapshot'),
    });
  }

  async close(): Promise<void> {
    for (const opened of await Promise.allSettled(this.#connections.values()))
      if (opened.status === 'fulfilled') opened.value.close();
    this.#connections.clear();
  }

  async #callLogServer(address: string, call: FabricCall, accepted: readonly string[]): Promise<Message> {
    const reply = await this.#call(address, call);
    assertStatus(address, call, reply, accepted);
    return reply;
  }

  async #call(address: string, call: FabricCall): Promise<Message> {
    const connection = await this.#connect(address, call.service === SERVICE.logServerData);
    const reply = await retry(
      systemClock,
      { attempts: TRIES, everyMs: RETRY_MS },
      () => connection.call(call),
      (error) => isPortError(error, 'unavailable') && connection.isOpen,
    );
    return decoded(address, () => new Message(reply));
  }

  /** Replaces a connection that has failed, because a recovery restarts nodes. */
  #connect(address: string, isForBulk = false): Promise<FabricConnection> {
    const key = `${address} ${isForBulk}`;
    const reopen = (): Promise<FabricConnection> => this.#open(address, isForBulk);
    const connection =
      this.#connections.get(key)?.then((known) => (known.isOpen ? known : reopen()), reopen) ?? reopen();
    this.#connections.set(key, connection);
    return connection;
  }

  async #open(address: string, isForBulk: boolean): Promise<FabricConnection> {
    const { cluster_name: clusterName } = await this.#client.ask<{ cluster_name: string }>(address, {
      method: 'node_ctl_svc.NodeCtlSvc/GetIdent',
    });
    const endpoint = isForBulk ? await this.#client.directEndpoint(address) : undefined;
    return await FabricConnection.open(endpoint ?? (await this.#client.channel(address)), {
      address,
      clusterName,
      timeoutMs: this.#timeoutMs,
    });
  }
}

function decodeBatch(reply: Message, { from, to }: { from: bigint; to: bigint }): RecordBatch {
  const records: StoredRecord[] = [];
  let trimmedTo: bigint | undefined;
  let hasRecord = false;
  for (const entry of reply.messages(3)) {
    const item = entry.message(1);
    if (item.has(2)) trimmedTo = item.message(2).number(1);
    // Any other kind of item is a gap.
    if (!item.has(1)) continue;
    hasRecord = true;
    if (entry.number(0) < from) continue;
    const record = item.message(1);
    const createdAtNs = record.number(1);
    records.push({
      offset: entry.number(0),
      createdAt: Number(createdAtNs / 1_000_000n),
      createdAtNs,
      keys: record.bytes(3),
      body: record.message(2).bytes(1),
    });
  }
  const [next, localTail] = [reply.number(2), reply.message(1).number(1)];
  return {
    records,
    next: largest(next, from),
    isFull: hasRecord && next <= to && next < localTail,
    ...(trimmedTo !== undefined && trimmedTo >= from && { trimmedTo }),
  };
}

/** The log-server takes all records below `committedTail` as committed. Zero means unknown. */
function requestHeader(logletId: bigint, committedTail: bigint): Uint8Array {
  return encodeMessage([
    [1, logletId],
    [2, committedTail],
  ]);
}

const IGNORE_SEAL = 1;

function toStoreCall(
  loglet: LogletWrite,
  { firstOffset, encoded }: Parameters<RecordAccess['storeEncoded']>[2],
  committedTail: bigint,
  flags = 0,
): FabricCall {
  const payload = encodeFields([
    [1, requestHeader(loglet.logletId, committedTail)],
    [3, flags],
    [4, firstOffset],
    [5, encodeSequencer(loglet)],
    [7, { message: [[0, encoded]] }],
  ]);
  return { service: SERVICE.logServerData, type: 'Store', sortCode: loglet.logletId, payload, changes: true };
}

function readStatus(address: string, reply: Message): string {
  return STATUSES[Number(decoded(address, () => reply.message(1).number(4)))] ?? 'unknown';
}

function assertStatus(address: string, call: FabricCall, reply: Message, accepted: readonly string[]): void {
  const status = readStatus(address, reply);
  if (accepted.includes(status)) return;
  throw new PortError(status === 'sealed' ? 'conflict' : 'unavailable', {
    subject: `restate ${call.type} at ${address}`,
    message: `the log-server replied with the status "${status}"`,
  });
}

function encodeKey({ partitionKey }: Pick<NewRecord, 'partitionKey'>): Uint8Array {
  return encodeMessage([[1, partitionKey]]);
}

function encodeSequencer({ sequencer }: LogletWrite): Uint8Array {
  return encodeMessage([
    [0, sequencer.id],
    [1, sequencer.generation],
  ]);
}

function decoded<T>(address: string, decode: () => T): T {
  try {
    return decode();
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    throw new PortError('corrupt', {
      subject: `restate at ${address}`,
      message: `cannot decode the reply: ${cause.message}`,
      cause,
    });
  }
}
