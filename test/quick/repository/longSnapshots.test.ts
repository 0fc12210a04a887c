import { describe, expect, test } from 'vitest';
import { logId, recoveryId } from '../../../src/core/ids.ts';
import { type Chain, chainDigest, trimChain } from '../../../src/core/native/chain.ts';
import { applyPrune, planPruneBackups } from '../../../src/engines/native/backup/prune.ts';
import { verifyBackups } from '../../../src/engines/native/backup/verifyBackups.ts';
import { documentKey, logsPrefix, partsPrefix } from '../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { CLUSTER } from '../../support/chains.ts';
import { longChain, longer } from '../../support/longChains.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';

const LOG = logId('1');
const GARBAGE = Buffer.from('garbage');
/** The chain's second version adds a part, and its parts are then 0 to 256 and 256 to 320. */
const START = longChain(320);

function setUp(repository: Repository = new MemoryRepository()) {
  const snapshots = new Snapshots({ ...fixedParts, repository });
  const deps = { snapshots, metaStore: new MemoryMetaStore() } as unknown as Parameters<
    typeof verifyBackups
  >[0];
  return {
    repository,
    snapshots,
    /** Writes `count` versions, beginning with `first`, and returns the last one. */
    async write(first: Chain, count = 1): Promise<Chain> {
      await snapshots.ensureSnapshot(first);
      return count === 1 ? first : await this.write(longer(first), count - 1);
    },
    parts: () => collect(repository.list(partsPrefix(CLUSTER, LOG))),
    problems: async () => (await verifyBackups(deps)).logs.flatMap((log) => log.problems),
    prune: async (keep: number) => applyPrune(deps, await planPruneBackups(deps, { keep })),
    readDigest: async (chain: Chain) => chainDigest((await snapshots.read(chain)).chain),
  };
}

test('a small chain is stored whole, as earlier releases expect', async () => {
  const backups = setUp();
  const chain = await backups.write(longChain(150));
  const stored = await backups.repository.get(documentKey(CLUSTER, chain));
  expect(JSON.parse(Buffer.from(stored ?? []).toString())).toMatchObject({ schemaVersion: 1, chain: {} });
  expect(await backups.parts()).toEqual([]);
});

test('reads every version back across the change of format, a changed segment, trims and a recovery', async () => {
  const backups = setUp();
  const versions = [longChain(160)];
  const add = (next: (chain: Chain) => Chain) => versions.push(next(versions.at(-1) ?? START));
  for (let count = 0; count < 20; count += 1) add(longer);
  const generation = { number: 2, recoveryId: recoveryId('01J00000000000000000000002') };
  add(() => ({ ...START, generation, version: 2_000, generationStart: 2_000 }));
  add(longer);
  add((chain) => trimChain(chain, chain.segments[10]?.start ?? 0n));
  add((chain) => ({
    ...longer(chain),
    segments: longer(chain).segments.map((one) => (one.index === 300 ? { ...one, lost: [] } : one)),
  }));
  add((chain) => trimChain(chain, chain.segments.at(-5)?.start ?? 0n));
  for (const chain of versions) await backups.write(chain);
  const stored = await collect(backups.snapshots.list(LOG));
  const documents = stored.flatMap((item) => ('document' in item ? item.document : []));
  expect(documents.map(({ chain }) => chainDigest(chain))).toEqual(versions.map(chainDigest));
  expect(documents.map(({ schemaVersion }) => schemaVersion).join('')).toMatch(/^1+2{5,}1$/);
  // The trim rewrote no part, and the change to segment 300 rewrote only the part that holds it.
  expect(documents.at(-2)?.parts?.map(({ version }) => version)).toEqual([2_000, 2_003]);
  expect(await backups.problems()).toEqual([]);
});

describe.each(['missing', 'damaged'])('if an object is %s', (how) => {
  const harm = (repository: Repository, key: string) =>
    how === 'missing' ? repository.delete(key) : repository.put(key, GARBAGE);

  test('and it is one copy of a part, the snapshot stays readable, the copy is reported once, and the next version avoids it', async () => {
    const backups = setUp();
    const chain = await backups.write(START, 3);
    const [key = ''] = await backups.parts();
    await harm(backups.repository, key);
    expect(await backups.readDigest(chain)).toBe(chainDigest(chain));
    expect(await backups.problems()).toMatchObject([{ kind: 'damaged', id: key }]);
    const next = await backups.write(longer(chain));
    expect(await backups.snapshots.read(next)).not.toHaveProperty('damagedCopies');
  });

  test('and it is a snapshot, later snapshots stay readable', async () => {
    const backups = setUp();
    const chain = await backups.write(START, 3);
    await harm(backups.repository, documentKey(CLUSTER, START));
    expect(await backups.readDigest(chain)).toBe(chainDigest(chain));
  });

  test('along with its other copy, the snapshot is unusable, but the next version and a fence still succeed', async () => {
    const backups = setUp();
    const chain = await backups.write(START, 2);
    for (const key of await backups.parts()) await harm(backups.repository, key);
    await expect(backups.snapshots.read(chain)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
    const next = await backups.write(longer(chain));
    expect(await backups.readDigest(next)).toBe(chainDigest(next));
    for (const key of await backups.parts()) await harm(backups.repository, key);
    const recovery = { number: 2, recoveryId: recoveryId('01J00000000000000000000002') };
    expect((await backups.snapshots.fence(LOG, recovery)).newest).toHaveProperty('problem');
    await expect(backups.write(longer(next))).rejects.toMatchObject({ code: 'E_FENCED' });
  });
});

const { key: own } = PrivateKey.generate();
const identity = await newIdentity();

describe.each(['signed', 'signed and encrypted'])('in a %s repository', (kind) => {
  const keys = ageKeys([identity.recipient], [identity]);
  const open = (stored: Repository, key = own) =>
    new SignedRepository(kind === 'signed' ? stored : new EncryptedRepository(stored, keys), {
      trusted: [key],
      own: key,
    });
  const storedParts = (stored: Repository) => collect(stored.list(partsPrefix(CLUSTER, LOG)));

  test('versions share their parts, and pruning deletes the unused ones', async () => {
    const stored = new MemoryRepository();
    const chain = await setUp(open(stored)).write(longChain(256), 3);
    expect(await storedParts(stored)).toHaveLength(8);
    const backups = setUp(open(stored));
    await backups.prune(1);
    expect(await backups.readDigest(chain)).toBe(chainDigest(chain));
    expect(await backups.problems()).toEqual([]);
    const contents = await Promise.all((await storedParts(stored)).map((name) => stored.get(name)));
    const isReadable = kind === 'signed';
    expect(contents.map((bytes) => Buffer.from(bytes ?? []).includes('"packed"'))).toEqual([
      isReadable,
      isReadable,
    ]);
  });

  test('an altered copy of a part is reported, and parts that another key signed are not used', async () => {
    const stored = new MemoryRepository();
    const chain = await setUp(open(stored)).write(START);
    const [key = '', otherCopy = ''] = await setUp(open(stored)).parts();
    const part = (await open(stored).get(key)) ?? GARBAGE;
    const [name = '', otherName = ''] = await storedParts(stored);
    await stored.put(name, Buffer.concat([(await stored.get(name)) ?? GARBAGE, GARBAGE]));
    expect(await setUp(open(stored)).readDigest(chain)).toBe(chainDigest(chain));
    expect(await setUp(open(stored)).problems()).toMatchObject([{ kind: 'damaged', id: key }]);

    await stored.delete(otherName);
    await open(stored, PrivateKey.generate().key).putIfAbsent(otherCopy, part);
    await expect(setUp(open(stored)).snapshots.read(chain)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
  });
});

test('a backup writes the missing parts of the current version again', async () => {
  const backups = setUp();
  const chain = await backups.write(START, 2);
  const parts = await backups.parts();
  for (const key of parts.slice(1)) await backups.repository.delete(key);
  await backups.write(chain);
  expect(await backups.parts()).toEqual(parts);
  expect(await backups.problems()).toEqual([]);
});

test('a part that holds other segments is not used', async () => {
  const backups = setUp();
  const chain = await backups.write(START, 2);
  const [a = '', b = '', other = ''] = await backups.parts();
  for (const key of [a, b])
    await backups.repository.put(key, (await backups.repository.get(other)) ?? GARBAGE);
  await expect(backups.snapshots.read(chain)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
});

test('concurrent writers of one version store one snapshot and one set of parts', async () => {
  const repository = new MemoryRepository();
  const writers = ['a', 'b', 'c'].map((writtenBy) => new Snapshots({ ...fixedParts, repository, writtenBy }));
  for (const chain of [START, longer(START)]) {
    const ensured = await Promise.all(writers.map((writer) => writer.ensureSnapshot(chain)));
    expect(ensured.map(({ outcome }) => outcome).sort()).toEqual(['there', 'there', 'written']);
  }
  expect(await setUp(repository).parts()).toHaveLength(4);
  expect(await setUp(repository).problems()).toEqual([]);
});

test('pruning keeps exactly the requested snapshots, and deletes only the parts that none of them lists', async () => {
  const backups = setUp();
  // Version 3 replaces the parts 0 to 64, 64 to 128 and 128 to 192 with one part.
  const chain = await backups.write(longChain(255), 4);
  expect(await backups.parts()).toHaveLength(8);
  expect((await backups.prune(3)).logs).toMatchObject([{ kept: 3 }]);
  expect(await backups.parts()).toHaveLength(8);
  await backups.prune(1);
  expect(await backups.parts()).toHaveLength(2);
  expect(await backups.readDigest(chain)).toBe(chainDigest(chain));
  expect(await backups.problems()).toEqual([]);
});

test('pruning between the write of a part and the write of its snapshot keeps the part', async () => {
  const inner = new MemoryRepository();
  const backups = setUp(inner);
  const next = longer(await backups.write(longChain(319), 2));
  const slow = withMethods<Repository>(inner, {
    putIfAbsent: async (key, bytes) => {
      if (key === documentKey(CLUSTER, next)) await backups.prune(1);
      return await inner.putIfAbsent(key, bytes);
    },
  });
  await setUp(slow).write(next);
  expect(await backups.readDigest(next)).toBe(chainDigest(next));
  expect(await backups.problems()).toEqual([]);
});

test('a new version of a long chain adds about as much as one of a short chain', async () => {
  const addedBytes = async (length: number): Promise<number> => {
    const { snapshots } = setUp();
    const chain = longChain(length);
    await snapshots.ensureSnapshot(chain);
    return (await snapshots.ensureSnapshot(longer(chain))).sizeBytes ?? Infinity;
  };
  const [short, long] = [await addedBytes(256 + 32), await addedBytes(2_560 + 32)];
  expect(short).toBeLessThan(6_000);
  expect(long / short).toBeLessThan(1.3);
});

test('successive snapshots share their equal newest segments, and keep a changed one apart', async () => {
  const backups = setUp();
  const first = await backups.write(longChain(330));
  const next = longer(first);
  const second = await backups.write({
    ...next,
    segments: next.segments.map((one) => (one.index === 325 ? { ...one, lost: [] } : one)),
  });
  const stored = await collect(backups.snapshots.list(LOG));
  const [before, after] = stored.flatMap((item) => ('document' in item ? item.document.chain : []));
  expect([before, after]).toEqual([first, second]);
  expect(after?.segments[324]).toBe(before?.segments[324]);
});

test('verifying all logs lists their snapshots only once', async () => {
  const memory = new MemoryRepository();
  const prefixes: string[] = [];
  const list = (prefix: string) => {
    prefixes.push(prefix);
    return memory.list(prefix);
  };
  const backups = setUp(withMethods(memory as Repository, { list }));
  await backups.write(longChain(3), 2);
  prefixes.length = 0;
  expect(await backups.problems()).toEqual([]);
  expect(prefixes).toEqual([logsPrefix(CLUSTER)]);
});
