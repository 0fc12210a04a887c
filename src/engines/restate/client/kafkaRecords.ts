import { promisify } from 'node:util';
import { unzip } from 'node:zlib';
import kafkajs, { type Cluster } from 'kafkajs';
import snappyCodec from 'kafkajs-snappy';
import lz4 from 'lz4js';
import { sumBy } from '../../../core/compare.ts';
import { assertInflatable, INPUT_LIMITS } from '../../../core/limits.ts';
import { type Fingerprint, hashContent } from '../../../core/restate/application/receivedEvents.ts';
import { inflate } from '../format/zstandard.ts';

/** Reads the events of a partition without joining a group, which the library's consumer cannot do. */

const { CompressionCodecs, CompressionTypes } = kafkajs;
const toCodec = (decode: (bytes: Buffer) => Uint8Array) => () => ({
  decompress: (bytes: Buffer): Buffer => Buffer.from(decode(bytes)),
});
const gzip = CompressionCodecs[CompressionTypes.GZIP]();
CompressionCodecs[CompressionTypes.GZIP] = () => ({
  ...gzip,
  decompress: (bytes: Buffer) =>
    promisify(unzip)(bytes, { maxOutputLength: INPUT_LIMITS.inflatedBlockBytes }),
});
const snappy = snappyCodec();
CompressionCodecs[CompressionTypes.Snappy] = () => ({
  ...snappy,
  decompress: async (bytes: Buffer) => {
    assertInflatable(sumBy(listSnappyBlocks(bytes), readSnappySize));
    return await snappy.decompress(bytes);
  },
});
CompressionCodecs[CompressionTypes.LZ4] = toCodec((bytes) => {
  // The library's types omit this result.
  assertInflatable(Number(lz4.decompressBound(bytes)));
  return lz4.decompress(bytes);
});
CompressionCodecs[CompressionTypes.ZSTD] = toCodec(inflate);

const XERIAL_MAGIC = Buffer.from('\x82SNAPPY\0', 'latin1');
const XERIAL_HEADER_BYTES = 16;

/** Java's producers write a header, and then each block after its length. Other producers write a single block. */
function listSnappyBlocks(bytes: Buffer): Buffer[] {
  if (!bytes.subarray(0, XERIAL_MAGIC.length).equals(XERIAL_MAGIC)) return [bytes];
  const blocks: Buffer[] = [];
  for (let at = XERIAL_HEADER_BYTES; at + 4 <= bytes.length; ) {
    const end = at + 4 + bytes.readUInt32BE(at);
    blocks.push(bytes.subarray(at + 4, end));
    at = end;
  }
  return blocks;
}

/** A block begins with its decompressed size as a varint. The library allocates that size before it reads further. */
function readSnappySize(block: Buffer): number {
  let size = 0;
  for (const [index, byte] of block.subarray(0, 5).entries()) {
    size += (byte & 0x7f) * 128 ** index;
    if (byte < 0x80) break;
  }
  return size;
}

interface Fetched {
  readonly lastStableOffset: string;
  readonly abortedTransactions: readonly { readonly producerId: string; readonly firstOffset: string }[];
  readonly messages: readonly {
    readonly offset: string;
    readonly timestamp?: string;
    readonly key: Buffer | null;
    readonly value: Buffer | null;
    readonly isControlRecord?: boolean;
    readonly batchContext?: { readonly producerId: string; readonly inTransaction: boolean };
  }[];
}

export interface PartitionReader {
  readonly cluster: Cluster;
  readonly topic: string;
  readonly readsCommitted: boolean;
}

const FETCH_BYTES = 1024 * 1024;
/** Compaction leaves some empty batches, whose end the library does not report. */
const MOST_EMPTY_REPLIES = 10_000;
const NOTHING = new Uint8Array();

export async function* readPartition(
  reader: PartitionReader,
  partition: number,
  { from, to }: { readonly from: bigint; readonly to: bigint },
): AsyncIterable<Fingerprint> {
  for (let [next, empty] = [from, 0]; next < to; ) {
    const fetched = await fetchFrom(reader, partition, next);
    if (reader.readsCommitted && next >= BigInt(fetched.lastStableOffset)) return;
    // A reply begins with a whole batch, and so may have earlier events.
    yield* listEvents(fetched, reader).filter(({ offset }) => offset >= next && offset < to);
    const last = BigInt(fetched.messages.at(-1)?.offset ?? -1);
    empty = last < next ? empty + 1 : 0;
    if (empty === MOST_EMPTY_REPLIES)
      throw new Error(`partition ${partition} returns no record at offset ${next}`);
    next = (last < next ? next : last) + 1n;
  }
}

async function fetchFrom(
  { cluster, topic, readsCommitted }: PartitionReader,
  partition: number,
  offset: bigint,
): Promise<Fetched> {
  const [nodeId = ''] = Object.keys(cluster.findLeaderForPartitions(topic, [partition]));
  const broker = await cluster.findBroker({ nodeId });
  const { responses } = await broker.fetch({
    isolationLevel: Number(readsCommitted),
    maxWaitTime: 100,
    topics: [{ topic, partitions: [{ partition, fetchOffset: String(offset), maxBytes: FETCH_BYTES }] }],
  });
  return responses[0].partitions[0];
}

/** An aborted transaction has all records of its producer from its first offset up to the next marker. */
function listEvents({ messages, abortedTransactions }: Fetched, reader: PartitionReader): Fingerprint[] {
  let aborted = reader.readsCommitted ? abortedTransactions : [];
  return messages.flatMap(({ offset: text, timestamp = -1, key, value, isControlRecord, batchContext }) => {
    const offset = BigInt(text);
    const covers = ({ producerId, firstOffset }: Fetched['abortedTransactions'][number]): boolean =>
      producerId === batchContext?.producerId && BigInt(firstOffset) <= offset;
    if (isControlRecord) aborted = aborted.filter((one) => !covers(one));
    if (isControlRecord || (batchContext?.inTransaction && aborted.some(covers))) return [];
    return { offset, at: Number(timestamp), content: hashContent(key ?? NOTHING, value ?? NOTHING) };
  });
}
