import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { crc32c } from '../../../src/core/codec/common.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { encodeDataObject } from '../../../src/repository/native/data/dataObject.ts';
import { objectKey } from '../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { aChain } from '../../support/chains.ts';

const { clusterId, logId, segments } = aChain();
const { logletId } = segments[0];
/** More than the archive caches, so that it evicts some. */
const OBJECTS = 9;
const ENTRIES = 12;

function randomEntries(from) {
  return Array.from({ length: ENTRIES }, (_, index) => {
    const payload = randomBytes(100_000 + index);
    return { position: BigInt(from + index), payload, crc: crc32c(payload) };
  });
}

const summarize = (entries) =>
  [...entries].map(({ position, payload, crc }) => [position, crc32c(payload), crc]);

describe.each(['plain', 'encrypted'])('large objects in a repository that is %s', (kind) => {
  async function store() {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-objects-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    const identity = await newIdentity();
    const age = kind === 'encrypted' ? ageKeys([identity.recipient], [identity]) : undefined;
    const repository = new EncryptedRepository(await openFileRepository(`file://${dir}`), age);
    const archive = new LogArchive({ repository, clusterId });
    const written = Array.from({ length: OBJECTS }, (_, index) => randomEntries(index * ENTRIES));
    const objects = await Promise.all(written.map((entries) => archive.putObject(logId, logletId, entries)));
    return { repository, archive, written, objects };
  }

  test("concurrent readers evict each other's objects, and the entries that they keep stay intact", async () => {
    const { archive, written, objects } = await store();
    const readFrom = async (first) => {
      const entries = [];
      for (const object of objects.slice(first))
        for (let { from, to } = object; from < to; from = entries.at(-1).position + 1n)
          entries.push(
            ...(await archive.readChunk(logId, logletId, object, { from, to, maxBytes: 700_000 })),
          );
      return entries;
    };
    const starts = [0, 0, 2, 3, 5, 6, 7];
    const read = await Promise.all(starts.map(readFrom));
    expect(read.map(summarize)).toEqual(starts.map((first) => summarize(written.slice(first).flat())));
  });

  test('a forged or truncated object is refused, and is read once it has been repaired', async () => {
    const { repository, archive, written, objects } = await store();
    const key = objectKey(clusterId, logId, logletId, objects[0]);
    const encode = (entries) => encodeDataObject({ clusterId, logId, logletId, from: 0n }, entries);
    const read = () => archive.readObject(logId, logletId, objects[0]);
    for (const bytes of [encode(randomEntries(0)), encode(written[0]).subarray(0, -1)]) {
      await repository.put(key, bytes);
      await expect(read()).rejects.toMatchObject({ failure: 'corrupt' });
    }
    await repository.put(key, encode(written[0]));
    expect(summarize(await read())).toEqual(summarize(written[0]));
  });
});
