import type { Progress } from '../../../src/core/restate/restore/history.ts';
import { encodeDocument, withDigest } from '../../../src/repository/native/snapshots/format.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { decodeBase } from '../../../src/repository/restate/bases/format.ts';
import {
  encodeCheckpoint,
  encodeRecordObject,
  readCheckpoint,
  readRecordObject,
} from '../../../src/repository/restate/records/format.ts';
import { HistoryKeys, parseNumberedKey } from '../../../src/repository/restate/records/keys.ts';
import { keysWith } from '../../support/restateRecords.ts';

function withoutEpoch<T extends Progress>({ clockEpoch: _epoch, formerUntil: _former, ...rest }: T) {
  return rest;
}

/**
 * Rewrites a repository into the first format of bases and archives, which does not say by which clock its
 * times are.
 */
export async function rewriteInFirstFormat(repository: Repository): Promise<void> {
  for (const key of await keysWith(repository, '/bases/')) {
    const decoded = decodeBase((await repository.get(key)) ?? Buffer.of());
    if (!decoded.ok) throw new Error(`${key}: ${decoded.problem}`);
    const { begunAt: _begunAt, history: _history, digest: _digest, ...base } = decoded.value;
    const logs = base.logs.map(({ snapshot, ...log }) => {
      if (snapshot === undefined) return log;
      const { isUnchecked: _isUnchecked, ...rest } = snapshot;
      return { ...log, snapshot: rest };
    });
    await repository.put(key, encodeDocument(withDigest({ ...base, logs })));
  }
  for (const key of await keysWith(repository, '/batches/')) {
    const batch = await readRecordObject(repository, key);
    if (!batch?.ok || batch.value.progress === undefined) throw new Error(`${key} is damaged`);
    const progress = withoutEpoch(batch.value.progress);
    await repository.put(key, await encodeRecordObject(key, { ...batch.value, progress }));
  }
  for (const key of await keysWith(repository, 'restate-records/')) {
    const [, fingerprint = '', folder, kind] = key.split('/');
    const number = parseNumberedKey(key) ?? 0;
    if (folder !== 'histories' && kind !== 'checkpoints') continue;
    const keys = new HistoryKeys(BigInt(fingerprint), folder === 'histories' ? number : Number(folder));
    const found = await readCheckpoint(repository, keys, folder === 'histories' ? 0 : number);
    if (!found?.ok) throw new Error(`${key} is damaged`);
    const { rolledBack: _rolledBack, ...start } = found.value.start;
    await repository.put(key, encodeCheckpoint(key, { ...withoutEpoch(found.value), start }));
  }
}
