import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { listDeployments, listRulePatterns } from '../../../../src/engines/restate/format/services.ts';
import { scanTable } from '../../../../src/engines/restate/format/tableFile.ts';
import { toArray } from '../../../../src/system/concurrency.ts';

function scan(bytes: Uint8Array, prefix: string | Buffer) {
  const read = async (from: number, length: number) => bytes.subarray(from, from + length);
  return toArray(scanTable({ size: bytes.length, read }, Buffer.from(prefix)));
}

const readFixture = (name: string) =>
  readFileSync(new URL(`../../../support/restate/${name}`, import.meta.url));

/** A partition store uses Zstandard only when it is large, so this file comes from a metadata server. */
test('a table file that is compressed with Zstandard can be read', async () => {
  const entries = await scan(readFixture('raftLog.zstd.sst'), 'l');
  expect(entries).toHaveLength(13);
  expect(entries.at(-1).value.toString()).toContain('127.0.0.1:22090');
});

/** Restate 1.8.1 wrote this file with blocks of 1 KiB, for a partition with twelve carts. */
describe('a table file that is compressed with LZ4', () => {
  const file = readFixture('partitionStore.lz4.sst');

  test('has the deployments and the rules of its partition', async () => {
    const variables = await scan(file, 'fs');
    const find = (number: number) => ({
      version: 1,
      bytes: variables.find(({ key }) => key.at(-1) === number).value,
    });
    expect(listDeployments(find(6))).toMatchObject([{ address: 'http://127.0.0.1:22090/' }]);
    expect(listRulePatterns(find(9))).toEqual(['acme']);
  });

  test('finds every key of a full scan through its index', async () => {
    const all = await scan(file, '');
    expect(all.filter(({ value }) => value.toString() === JSON.stringify(['tea '.repeat(300)]))).toHaveLength(
      12,
    );
    for (const { key, value } of all) expect((await scan(file, key))[0].value.equals(value)).toBe(true);
    expect(await scan(file, 'zz')).toEqual([]);
  });

  test('never returns other values if it is damaged or truncated', async () => {
    const read = async (bytes: Uint8Array) =>
      Buffer.concat((await scan(bytes, 'fs')).map(({ value }) => value));
    const intact = await read(file);
    for (let at = file.length - 1; at >= 0; at -= 97) {
      const result = await read(file.with(at, file[at] ^ 1)).catch((error) => error);
      expect(result instanceof RangeError || intact.equals(result), `byte ${at}`).toBe(true);
      await expect(read(file.subarray(0, at))).rejects.toThrow(RangeError);
    }
  });
});
