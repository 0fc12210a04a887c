import { readFile, writeFile } from 'node:fs/promises';
import { databaseFile } from '../../src/engines/metastore/etcd/private/database.ts';

const KEY = 'consistent_index';

/** Makes a stopped member believe that it has applied every write that the member at `endpoint` knows. */
export async function skipWrites(dataDir: string, endpoint: string): Promise<void> {
  const status = await fetch(`${endpoint}/v3/maintenance/status`, { method: 'POST', body: '{}' });
  const { raftIndex } = (await status.json()) as { raftIndex: string };
  const database = await readFile(databaseFile(dataDir));
  for (let at = database.indexOf(KEY); at >= 0; at = database.indexOf(KEY, at + 1))
    database.writeBigUInt64BE(BigInt(raftIndex), at + KEY.length);
  await writeFile(databaseFile(dataDir), database);
}
