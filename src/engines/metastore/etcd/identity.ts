import { createHash } from 'node:crypto';
import { crc32c } from '@node-rs/crc32';
import { encodeBytes, encodeInteger } from './protobuf.ts';

/** The two parts of etcd's internal formats that a recovery depends on. */

/**
 * Returns the id, in decimal, of the cluster that `snapshot restore` creates for these members. It is a hash
 * of the members' ids, and each of those is a hash of a peer URL and the token.
 */
export function computeClusterId(peerUrls: readonly string[], token: string): string {
  const hash = (bytes: string | Buffer) => createHash('sha1').update(bytes).digest().subarray(0, 8);
  const memberIds = peerUrls.map((url) => hash(url + token)).sort(Buffer.compare);
  return hash(Buffer.concat(memberIds)).readBigUInt64BE().toString();
}

export const FIRST_WAL_FILE = '0000000000000000-0000000000000000.wal';

export const RECORD = { metadata: 1n, entry: 2n, state: 3n, checksum: 4n, snapshot: 5n } as const;

/**
 * Returns the write-ahead log of a member that has joined a cluster and received nothing yet. It holds only
 * the two ids.
 *
 * etcd writes the same records itself if it is started with `--initial-cluster-state existing`. A member that
 * finds a log ignores all its `--initial-*` settings, so with this file it joins whatever its service says.
 */
export function encodeJoiningLog(memberId: string, clusterId: string): Buffer {
  const metadata = Buffer.concat([encodeInteger(1, BigInt(memberId)), encodeInteger(2, BigInt(clusterId))]);
  const emptySnapshot = Buffer.concat([encodeInteger(1, 0n), encodeInteger(2, 0n)]);
  return Buffer.concat([
    frame(RECORD.checksum, 0),
    frame(RECORD.metadata, crc32c(metadata), metadata),
    // The checksum covers the data of all records so far.
    frame(RECORD.snapshot, crc32c(Buffer.concat([metadata, emptySnapshot])), emptySnapshot),
  ]);
}

/**
 * Returns the cluster id, in decimal, from the start of a file of the write-ahead log. Every file begins with a checksum
 * and the two ids. Returns `undefined` if this one does not.
 */
export function decodeClusterId(head: Buffer): string | undefined {
  if (head.length < 8) return undefined;
  let offset = 8 + 8 * Math.ceil(head.readUInt32LE() / 8) + 8;
  const readInteger = (): bigint => {
    for (let value = 0n, shift = 0n; ; shift += 7n) {
      const byte = head[offset++] ?? 0;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  // The record's type, checksum and data length, and then the member id and the cluster id, each follow a tag.
  const fields = Array.from({ length: 5 }, () => ({ tag: readInteger(), value: readInteger() }));
  const isMetadata =
    fields.map(({ tag }) => tag).join() === '8,16,26,8,16' && fields[0]?.value === RECORD.metadata;
  return isMetadata && offset <= head.length ? fields[4]?.value.toString() : undefined;
}

/** A record is padded to eight bytes. It follows its length, whose highest byte gives the padding. */
export function frame(type: bigint, checksum: number, data?: Buffer): Buffer {
  const payload = data === undefined ? [] : [encodeBytes(3, data)];
  const record = Buffer.concat([encodeInteger(1, type), encodeInteger(2, BigInt(checksum)), ...payload]);
  const padding = -record.length & 7;
  const length = Buffer.alloc(8);
  length.writeUInt32LE(record.length);
  if (padding > 0) length[7] = 0x80 | padding;
  return Buffer.concat([length, record, Buffer.alloc(padding)]);
}
