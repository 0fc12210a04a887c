import { beforeAll, expect, test } from 'vitest';
import type { Repository } from '../../../src/repository/repository.ts';
import type { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import {
  copyOf,
  NEW,
  OLD,
  publicHalf,
  type SignedWorld,
  STRANGER,
  signedWorld,
  whatIsBelieved,
  writeLies,
} from '../../support/forgeries.ts';
import type { MemoryRepository } from '../../support/memory/repository.ts';
import { collect } from '../../support/snapshots.ts';

let scene: SignedWorld;
let truth: string;
beforeAll(async () => {
  scene = await signedWorld();
  truth = await whatIsBelieved(scene.world, trusting(scene.below));
});

function trusting(below: Repository): SignedRepository {
  return new SignedRepository(below, { trusted: [publicHalf(NEW)], own: NEW });
}

/**
 * Opens the repository as an attacker who trusts the cluster's keys, and signs new objects with the key
 * `own`.
 */
function writingWith(below: MemoryRepository, own: PrivateKey): Repository {
  return new SignedRepository(below, { trusted: [publicHalf(NEW), publicHalf(OLD), own], own });
}

test('still trusts retained objects of a revoked key, and proves the end of the log from them', () => {
  expect(JSON.parse(truth)).toMatchObject({
    logs: [{ verdict: 'proven', endProof: 'repository fence', trimPoint: '0' }],
    entries: ['a true', 'b true', 'c true'],
    config: { text: 'logServers: true' },
    registers: 'true',
  });
});

test.each<[string, (below: MemoryRepository) => Repository]>([
  ['without a key', (below) => below],
  ['with a key that was never trusted', (below) => writingWith(below, STRANGER)],
  ['with a stolen key that was revoked', (below) => writingWith(below, OLD)],
])('ignores and reports the objects that an attacker adds %s', async (_, attacker) => {
  const below = await copyOf(scene.below);
  await writeLies(scene.world, attacker(below));
  const added = (await collect(below.list(''))).filter((name) => !name.startsWith('probe/'));
  const before = new Set(await collect(scene.below.list('')));
  const forged = added.filter((name) => !before.has(name));
  expect(forged.length).toBeGreaterThan(12);

  const repository = trusting(below);
  expect(await whatIsBelieved(scene.world, repository)).toBe(truth);
  for (const place of ['clusters/', 'restore-points/', 'restate/'])
    for await (const { name, held } of repository.everything(place))
      expect(held === undefined).toBe(!before.has(name));
  const named = repository.signed.passedOver.map(({ name }) => name);
  expect(forged.filter((name) => !named.includes(name) && !/divergent|repository.json/.test(name))).toEqual(
    [],
  );
});

const UNPROVEN = { log: { verdict: 'unproven', decision: 'refuse', endProof: 'none' } };

/** One object of each kind, a pattern for its name, and the error or the change that its damage must cause. */
const KINDS = [
  ['the identity of the repository', /^repository\.json/, /^Cannot read repository\.json .* its signature/],
  // The end of the log is proven only by the newest snapshot together with every claim.
  ['the newest snapshot', /logs\/1\/.*\/0{15}2\.json/, UNPROVEN],
  ['a claim', /\/generations\//, UNPROVEN],
  ['the first snapshot of a generation', /logs\/1\/.*\/0{16}\.json/, {}],
  ['the configuration', /\/config\//, { config: undefined }],
  ['entries', /\.entries/, /\.entries: log data object: its SHA-256 is/],
  ['a manifest', /\/segments\//, /\/segments\/.*signature/],
  ['a restore point', /^restore-points\//, /^Restore point .* its signature/],
  ['the registers of Restate', /^restate\//, /^Cannot read the backup restate\/.* its signature/],
  // Without that list, nothing that the revoked key has signed is trusted.
  ['the list of objects that an old key signed', /^kept\//, /has no restore point latest/],
];

test.each(KINDS)('never uses forged or truncated content that replaces %s', async (_, place, expected) => {
  const names = await collect(scene.below.list(''));
  const name = names.find((one) => place.test(one)) ?? 'none';
  const original = (await scene.below.get(name)) ?? new Uint8Array();
  const other = (await scene.below.get(names.find((one) => one !== name) ?? '')) ?? new Uint8Array();
  const lie = Buffer.from(Buffer.from(original).toString('latin1').replaceAll('true', 'FAKE'), 'latin1');
  for (const content of [other, original.subarray(0, original.length - 1), original.subarray(0, 50), lie]) {
    if (Buffer.compare(content, original) === 0) continue;
    const below = await copyOf(scene.below);
    await below.put(name, content);
    const believed = whatIsBelieved(scene.world, trusting(below));
    if (expected instanceof RegExp) {
      await expect(believed).rejects.toThrow(expected);
      continue;
    }
    const { log, ...changed } = expected;
    const before = JSON.parse(truth);
    expect(JSON.parse(await believed)).toEqual({
      ...before,
      ...changed,
      logs: [{ ...before.logs[0], ...log }],
    });
  }
});

test('reports a forged object with an almost correct name, and still reads the real one', async () => {
  const below = await copyOf(scene.below);
  const writer = trusting(below);
  await writer.putIfAbsent('clusters/c/d/1.json', Buffer.from('true'));
  const [name = ''] = await collect(below.list('clusters/c/d/'));
  for (const end of ['AAAA', 'zzzz']) await below.put(name.slice(0, -4) + end, Buffer.from('FAKE'));
  const repository = trusting(below);
  expect(await collect(repository.list('clusters/c/d/'))).toEqual(['clusters/c/d/1.json']);
  expect(Buffer.from((await repository.get('clusters/c/d/1.json')) ?? []).toString()).toBe('true');
  expect(repository.signed.passedOver).toHaveLength(2);
  const reader = new SignedRepository(below, { trusted: [publicHalf(NEW)] });
  expect(Buffer.from((await reader.get('clusters/c/d/1.json')) ?? []).toString()).toBe('true');
});
