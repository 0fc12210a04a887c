import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { exists } from '../../../system/durableFile.ts';
import type { SurvivorSource } from '../admin.ts';
import { listStateFiles } from '../zookeeper/dataDirectory.ts';

/** The start of the file's SHA-256. It detects mistakes, and is short enough for a pasted command. */
export async function digestFile(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk);
  return hash.digest('hex').slice(0, 16);
}

/** Digests the file of a copy that `MemberProduct.findData` would choose on the host that it came from. */
export async function digestData({ origin, name }: SurvivorSource): Promise<string[]> {
  const database = origin === 'snapshot' ? name : join(name, 'member/snap/db');
  if (await exists(database)) return [await digestFile(database)];
  const files = await listStateFiles(name);
  const newest = files.findLast(({ kind }) => kind === 'log') ?? files.at(-1);
  return newest === undefined ? [] : [await digestFile(newest.path)];
}
