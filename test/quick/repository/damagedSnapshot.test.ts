import { describe, expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { logletId, recoveryId } from '../../../src/core/ids.ts';
import { type Chain, lastSegment, trimChain } from '../../../src/core/native/chain.ts';
import { documentKey, encodeDocument, withDigest } from '../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { aChain, chainVersions } from '../../support/chains.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { fixedParts } from '../../support/snapshots.ts';

const [FIRST, SECOND, THIRD, FOURTH] = chainVersions(aChain(), 4) as [Chain, Chain, Chain, Chain];
const RECOVERY = { number: 2, recoveryId: recoveryId(`01J${'A'.repeat(23)}`) };
const GARBAGE = Buffer.from('garbage');

async function setUp() {
  const repository = new MemoryRepository();
  const snapshots = new Snapshots({ repository, ...fixedParts });
  for (const chain of [FIRST, SECOND]) await snapshots.ensureSnapshot(chain);
  const key = snapshots.keyOf(SECOND);
  const failingWith = (failure: 'corrupt' | 'unavailable' | 'denied') =>
    snapshots.through((inner) =>
      withMethods(inner, {
        get: (one) =>
          one === key
            ? Promise.reject(new PortError(failure, { subject: one, message: 'no' }))
            : inner.get(one),
      }),
    );
  return { repository, snapshots, key, failingWith };
}

describe('if the newest snapshot is damaged', () => {
  test.each([THIRD, FOURTH])('version $version is stored, and the damaged object is kept', async (chain) => {
    const { repository, snapshots, key } = await setUp();
    await repository.put(key, GARBAGE);
    await snapshots.ensureSnapshot(chain, { fillGaps: true });
    expect(await snapshots.newest(chain.logId)).toMatchObject({
      document: { chain, previous: { version: 1 } },
    });
    expect(Buffer.from((await repository.get(key)) ?? [])).toEqual(GARBAGE);
  });

  test('the next version is stored although the store refuses to return the object', async () => {
    const { failingWith } = await setUp();
    expect(await failingWith('corrupt').ensureSnapshot(THIRD)).toMatchObject({ outcome: 'written' });
  });

  test('its own version is refused with the command that stores a new one', async () => {
    const { repository, snapshots, key } = await setUp();
    await repository.put(key, GARBAGE);
    await expect(snapshots.ensureSnapshot(SECOND)).rejects.toMatchObject({
      code: 'E_BAD_SNAPSHOT',
      message: expect.stringContaining(`vlog-dr reconfigure ${SECOND.logId} --apply`),
    });
  });

  test('a chain that does not continue the last intact snapshot is refused', async () => {
    const { repository, snapshots } = await setUp();
    await snapshots.ensureSnapshot(THIRD);
    await repository.put(snapshots.keyOf(THIRD), GARBAGE);
    const sibling = { ...lastSegment(SECOND), logletId: logletId(`01J${'Z'.repeat(23)}`) };
    const atDamaged = trimChain({ ...SECOND, segments: [...FIRST.segments, sibling] }, 1n);
    for (const chain of [atDamaged, trimChain(atDamaged, 2n)])
      await expect(snapshots.ensureSnapshot(chain)).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
  });
});

test('a log that requires snapshots is reconfigured although its newest snapshot is damaged', async () => {
  const cluster = await TestCluster.start({ snapshots: 'required' });
  await cluster.client().append(payloads('a'));
  const chain = (await cluster.metaStore.get(LOG)) as Chain;
  await cluster.repository.put(documentKey(chain.clusterId, chain), GARBAGE);
  expect(await cluster.client().reconfigure()).toMatchObject({ outcome: 'installed' });
  await cluster.client().append(payloads('b'));
  expect(await texts(cluster.client())).toEqual(['a', 'b']);
});

test.each([
  ['is not activated if no store has its activation mark', 0, false],
  ['is activated if one store has its activation mark', 1, true],
])('a loglet whose required snapshot is damaged %s', async (_, marks, isActivated) => {
  const cluster = await TestCluster.start({ snapshots: 'required' });
  await cluster.client().append(payloads('a'));
  let left = marks;
  const logServers = seenThrough(cluster.servers, (server) =>
    around(server, (name, call) =>
      name === 'activate' && left-- <= 0
        ? Promise.reject(new PortError('unavailable', { subject: name, message: 'no answer' }))
        : call(),
    ),
  );
  await expect(cluster.client({ logServers }).reconfigure()).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
  const chain = (await cluster.metaStore.get(LOG)) as Chain;
  await cluster.repository.put(documentKey(chain.clusterId, chain), GARBAGE);
  const tail = await cluster
    .client()
    .checkTail({ finish: true })
    .catch((error: unknown) => error);
  expect(tail).toMatchObject(isActivated ? { kind: 'acknowledged', tail: 1n } : { code: expect.any(String) });
});

test('a damaged fence still closes its generation', async () => {
  const { repository, snapshots } = await setUp();
  await snapshots.claimGeneration(RECOVERY);
  await snapshots.fence(FIRST.logId, RECOVERY);
  await repository.put(snapshots.keyOf(THIRD), GARBAGE);
  for (const chain of [THIRD, FOURTH])
    await expect(snapshots.ensureSnapshot(chain)).rejects.toMatchObject({
      code: 'E_BAD_SNAPSHOT',
      message: expect.stringContaining('may be the fence'),
    });
  expect(await snapshots.find(FOURTH)).toBeUndefined();
});

describe('no version is stored after a snapshot that may be intact', () => {
  test.each(['unavailable', 'denied'] as const)('if reading it fails as %s', async (failure) => {
    const { failingWith } = await setUp();
    await expect(failingWith(failure).ensureSnapshot(THIRD)).rejects.toMatchObject({ failure });
  });

  test('if this machine has no identity for it', async () => {
    const { repository, snapshots, key } = await setUp();
    await repository.put(key, Buffer.from('age-encryption.org/v1\n'));
    const reader = snapshots.through((inner) => new EncryptedRepository(inner));
    await expect(reader.ensureSnapshot(THIRD)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
  });

  test('if a newer release wrote it', async () => {
    const { repository, snapshots, key } = await setUp();
    await repository.put(key, encodeDocument(withDigest({ schemaVersion: 9, kind: 'snapshot' })));
    await expect(snapshots.ensureSnapshot(THIRD)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
  });
});

test('a damaged fence stops a writer even if its recovery had failed to claim the generation', async () => {
  const { repository, snapshots } = await setUp();
  await snapshots.fence(SECOND.logId, RECOVERY, []);
  await repository.put(snapshots.keyOf(THIRD), GARBAGE);
  await expect(snapshots.ensureSnapshot(FOURTH, { fillGaps: true })).rejects.toMatchObject({
    message: expect.stringContaining('may be the fence'),
  });
});
