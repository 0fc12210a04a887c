import { createReadStream } from 'node:fs';
import { open, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Decompress } from 'fzstd';
import { omitUndefined } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { OfflineMarker } from '../../core/restate/evidence.ts';
import {
  CLUSTER_MARK,
  findSeparateWal,
  LOG_STORE,
  listOrEmpty,
  listStoredPartitions,
  nodeDirectory,
} from './dataLayout.ts';
import { parseJson, recordIn } from './format/flexbuffers.ts';

/**
 * Written once into a new log-store, in RocksDB's own files: found without opening a database that is not ours. Only with its key before it
 * (a table leaves out the letter that another key begins with, too): records may hold such JSON of their own.
 */
const NODE_MARK = /torage-marker[\s\S]{1,8}\{"id":(\d{1,9}),"created_at":"[^"]{1,64}"\}/g;
/** The mark is shorter: what is carried over to the next chunk so that none is cut in two. */
const MARK_BYTES = 128;

/**
 * Whose a stopped node's directory is. `directory` is Restate's `base-dir`, or the node's own directory in it. Reads
 * only; throws `E_USAGE` where there is no node's directory.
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

async function clusterMark(nodeDir: string): Promise<Pick<OfflineMarker, 'clusterName' | 'fingerprint'>> {
  const text = await readFile(join(nodeDir, CLUSTER_MARK), 'utf8').catch(() => undefined);
  if (text === undefined) return {};
  const { cluster_name: name, cluster_fingerprint: fingerprint } = recordIn(parseJson(text));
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
  const files = await listOrEmpty(logStore);
  const found = new Set<number>();
  for (const file of files.filter((name) => /\.(log|sst)$/.test(name)).sort())
    for await (const id of marksIn(join(logStore, file))) found.add(id);
  // In a log it is compressed where digits of its date repeat; in a table of Restate 1.6 always.
  if (found.size === 0)
    for (const file of files.filter((name) => /\.(log|sst)$/.test(name)))
      for (const id of await compressedMarksIn(join(logStore, file))) found.add(id);
  if (found.size <= 1) return [...found][0];
  throw new DrError('E_CORRUPT', {
    message: `${logStore} says of itself that it is of the nodes ${[...found].join(' and ')}. It was not used, and not changed.`,
    context: { logStore },
  });
}

/** The key of the mark stands beside its block, as text. */
const MARK_KEY = 'storage-marker';
const ZSTD_FRAME = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);
/** Its table holds a few more numbers of the log-server, and no record. */
const MARK_TABLE_BYTES = 64 * 1024 * 1024;

/** It is the first record of its log. */
const MARK_LOG_BYTES = 4_096;

async function compressedMarksIn(file: string): Promise<number[]> {
  const bytes = file.endsWith('.log') ? await readHead(file) : await markTable(file);
  const found: number[] = [];
  for (let at = bytes.indexOf(ZSTD_FRAME); at >= 0; at = bytes.indexOf(ZSTD_FRAME, at + 1))
    for (const match of decompressed(bytes.subarray(at)).matchAll(NODE_MARK)) found.push(Number(match[1]));
  return found;
}

async function readHead(file: string): Promise<Buffer> {
  const log = await open(file);
  try {
    const { buffer, bytesRead } = await log.read(Buffer.alloc(MARK_LOG_BYTES), { position: 0 });
    return buffer.subarray(0, bytesRead);
  } finally {
    await log.close();
  }
}

async function markTable(file: string): Promise<Buffer> {
  const bytes = (await stat(file)).size > MARK_TABLE_BYTES ? Buffer.alloc(0) : await readFile(file);
  return bytes.includes(MARK_KEY) ? bytes : Buffer.alloc(0);
}

/** What begins here, up to where it is no frame any more. */
function decompressed(bytes: Uint8Array): string {
  const parts: Uint8Array[] = [];
  try {
    new Decompress((part) => parts.push(part)).push(bytes, true);
  } catch {
    // What follows a frame in a table is none.
  }
  return Buffer.concat(parts).toString('latin1');
}

/** Records are text only here and there: bytes are read as Latin-1, where every byte is a character. */
async function* marksIn(file: string): AsyncIterable<number> {
  let rest = '';
  for await (const chunk of createReadStream(file)) {
    const text = rest + (chunk as Buffer).toString('latin1');
    for (const match of text.matchAll(NODE_MARK)) yield Number(match[1]);
    rest = text.slice(-MARK_BYTES);
  }
}
