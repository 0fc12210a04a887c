import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { exists } from '../../../system/durableFile.ts';
import type { SurvivorSource } from '../admin.ts';
import { listLogFiles } from '../etcd/private/logTail.ts';
import { listStateFiles } from '../zookeeper/dataDirectory.ts';

/** The start of the file's SHA-256. It detects mistakes, and is short enough for a pasted command. */
export async function digestFile(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk);
  return hash.digest('hex').slice(0, 16);
}

/** Digests the file of a copy that `MemberProduct.findData` would choose on the host that it came from. */
export async function digestData({ origin, name }: SurvivorSource): Promise<string[]> {
  const ofEtcd = origin === 'snapshot' ? name : (await listLogFiles(name)).at(-1);
  if (ofEtcd !== undefined && (await exists(ofEtcd))) return [await digestFile(ofEtcd)];
  const files = await listStateFiles(name);
  const newest = files.findLast(({ kind }) => kind === 'log') ?? files.at(-1);
  return newest === undefined ? [] : [await digestFile(newest.path)];
}
