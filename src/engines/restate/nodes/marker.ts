import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { Decompress } from 'fzstd';
import { omitUndefined } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import { assertInflatable } from '../../../core/limits.ts';
import type { OfflineMarker } from '../../../core/restate/evidence.ts';
import { readBytes, readText } from '../../../system/input.ts';
import { parseExactJson, recordIn } from '../format/flexbuffers.ts';
import {
  CLUSTER_MARK,
  findSeparateWal,
  LOG_STORE,
  listOrEmpty,
  listStoredPartitions,
  nodeDirectory,
} from './dataLayout.ts';

/**
 * Matches the marker that Restate writes once into a new log-store. We search RocksDB's files for it, to
 * avoid opening Restate's database. The pattern includes the key, because records may contain similar JSON.
 * It omits the key's first letter, which a table file leaves out if the previous key shares it.
 */
const NODE_MARK = /torage-marker[\s\S]{1,8}\{"id":(\d{1,9}),"created_at":"[^"]{1,64}"\}/g;
/**
 * The overlap between chunks. It is longer than the marker, so a marker that spans two chunks is still found.
 */
const MARK_BYTES = 128;

/**
 * Reads which node and cluster a stopped node's directory belongs to. `directory` is Restate's `base-dir`, or
 * the node's own directory in it. Changes nothing. Throws `E_USAGE` if there is no node directory.
 */
export async function readMarker(directory: string, nodeName?: string): Promise<OfflineMarker> {
  const nodeDir = await nodeDirectory(directory, nodeName);
  const [cluster, nodeId, partitions] = await Promise.all([
    clusterMark(nodeDir),
    readNodeId(nodeDir),
    listStoredPartitions(nodeDir),
  ]);
  return {
    ...cluster,
    ...omitUndefined({ partitions, nodeId }),
    nodeName: nodeDir.split('/').at(-1) ?? '',
  };
}

export async function clusterMark(
  nodeDir: string,
): Promise<Pick<OfflineMarker, 'clusterName' | 'fingerprint'>> {
  const text = await readText(join(nodeDir, CLUSTER_MARK)).catch(() => undefined);
  if (text === undefined) return {};
  const { cluster_name: name, cluster_fingerprint: fingerprint } = recordIn(parseExactJson(text));
  return {
    ...(typeof name === 'string' ? { clusterName: name } : {}),
    ...(typeof fingerprint === 'bigint' ? { fingerprint } : {}),
  };
}

/** Until the log-store is flushed for the first time, the id is only in its write-ahead log. */
async function readNodeId(nodeDir: string): Promise<number | undefined> {
  const id = await nodeMark(join(nodeDir, LOG_STORE));
  const wal = id === undefined ? await findSeparateWal(nodeDir) : undefined;
  return wal === undefined ? id : await nodeMark(wal);
}

async function nodeMark(logStore: string): Promise<number | undefined> {
  const files = (await listOrEmpty(logStore)).filter((name) => /\.(log|sst)$/.test(name));
  const found = new Set<number>();
  for (const file of files.toSorted()) for await (const id of marksIn(join(logStore, file))) found.add(id);
  // The marker may be compressed. That happens in a write-ahead log if digits of the marker's date repeat,
  // and in every table file of Restate 1.6.
  if (found.size === 0)
    for (const file of files) for (const id of await compressedMarksIn(join(logStore, file))) found.add(id);
  if (found.size <= 1) return [...found][0];
  throw new DrError('E_CORRUPT', {
    message:
      `${logStore} contains the markers of several nodes: ${[...found].join(' and ')}. ` +
      'It was not used or changed.',
    context: { logStore },
  });
}

/** A table file also holds the marker's key as plain text, outside the compressed block. */
const MARK_KEY = 'storage-marker';
const ZSTD_FRAME = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);
/**
 * The marker's table file holds only a few more of the log-server's numbers and no records, so larger files
 * are skipped.
 */
const MARK_TABLE_BYTES = 64 * 1024 * 1024;

/** The marker is the first record of its write-ahead log. */
const MARK_LOG_BYTES = 4_096;

async function compressedMarksIn(file: string): Promise<number[]> {
  const bytes = file.endsWith('.log') ? await readHead(file) : await markTable(file);
  const found: number[] = [];
  for (let at = bytes.indexOf(ZSTD_FRAME); at >= 0; at = bytes.indexOf(ZSTD_FRAME, at + 1))
    for (const match of decompressed(bytes.subarray(at)).matchAll(NODE_MARK)) found.push(Number(match[1]));
  return found;
}

function readHead(file: string): Promise<Buffer> {
  return buffer(createReadStream(file, { end: MARK_LOG_BYTES - 1 }));
}

async function markTable(file: string): Promise<Buffer> {
  const bytes = (await stat(file)).size > MARK_TABLE_BYTES ? Buffer.alloc(0) : await readBytes(file);
  return bytes.includes(MARK_KEY) ? bytes : Buffer.alloc(0);
}

/** Decompresses from the start of `bytes` until the data is no longer a valid frame. */
function decompressed(bytes: Uint8Array): string {
  const parts: Uint8Array[] = [];
  let total = 0;
  const add = (part: Uint8Array): void => {
    total += part.length;
    assertInflatable(total);
    parts.push(part);
  };
  try {
    new Decompress(add).push(bytes, true);
  } catch {
    // In a table file, the bytes after a frame are not another frame.
  }
  return Buffer.concat(parts).toString('latin1');
}

/** Records are mostly binary, so the file is read as Latin-1, in which every byte is a character. */
async function* marksIn(file: string): AsyncIterable<number> {
  let rest = '';
  for await (const chunk of createReadStream(file)) {
    const text = rest + (chunk as Buffer).toString('latin1');
    for (const match of text.matchAll(NODE_MARK)) yield Number(match[1]);
    rest = text.slice(-MARK_BYTES);
  }
}
