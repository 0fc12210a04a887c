import { expect, test } from 'vitest';
import { listRetained, retainObjects } from '../../../src/engines/common/signers.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey, PublicKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { repositoryContract } from '../../support/contract/repository.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect } from '../../support/snapshots.ts';

const { key: own } = PrivateKey.generate();
const { key: other } = PrivateKey.generate();
const publicHalf = (key: PublicKey) => PublicKey.parse(key.text) as PublicKey;

repositoryContract('signed, in memory', async () => {
  const below = new MemoryRepository();
  const open = () => new SignedRepository(below, { trusted: [publicHalf(own)], own });
  return { repository: open(), another: async () => open(), stop: async () => {} };
});

const identity = await newIdentity();
const encryptedFor = (below: Repository, one = identity) =>
  new EncryptedRepository(below, ageKeys([one.recipient], [one]));

repositoryContract('signed and encrypted, in memory', async () => {
  const below = new MemoryRepository();
  const open = () => new SignedRepository(encryptedFor(below), { trusted: [publicHalf(own)], own });
  return { repository: open(), another: async () => open(), stop: async () => {} };
});

const text = (bytes: Uint8Array | undefined) => bytes && new TextDecoder().decode(bytes);
const bytes = (text: string) => new TextEncoder().encode(text);

test('allows reading and listing, but not writing, with only the public key', async () => {
  const below = new MemoryRepository();
  await new SignedRepository(below, { trusted: [own], own }).putIfAbsent('a/b/c.json', bytes('{}'));
  const reader = new SignedRepository(below, { trusted: [publicHalf(own)] });
  expect(text(await reader.get('a/b/c.json'))).toBe('{}');
  expect(await collect(reader.list('a/'))).toEqual(['a/b/c.json']);
  await expect(reader.putIfAbsent('a/b/d.json', bytes('{}'))).rejects.toMatchObject({ failure: 'denied' });
  expect(await reader.probe()).toMatchObject({ createIfAbsent: false });
});

test('rejects a change to any byte of an object, with the private key as with the public one', async () => {
  const below = new MemoryRepository();
  const writer = new SignedRepository(below, { trusted: [own], own });
  await writer.putIfAbsent('a/b/c.json', bytes('{}'));
  const [name] = await collect(below.list('a/'));
  const stored = await below.get(name);
  const flip = (at: number) => stored.map((byte, index) => (index === at ? byte ^ 1 : byte));
  for (const at of stored.keys()) {
    await below.put(name, flip(at));
    for (const reader of [writer, new SignedRepository(below, { trusted: [publicHalf(own)] })])
      await expect(reader.get('a/b/c.json'), `byte ${at}`).rejects.toMatchObject({ failure: 'corrupt' });
  }
});

test('allows a retained object of a revoked key to be deleted and written again', async () => {
  const below = new MemoryRepository();
  await new SignedRepository(below, { trusted: [other], own: other }).putIfAbsent('a/b/c.json', bytes('1'));
  const both = new SignedRepository(below, { trusted: [own, publicHalf(other)], own });
  const signers = { raw: below, signed: both, prefixes: ['a/'] };
  const { objects } = await listRetained(signers, other.text);
  await retainObjects(signers, { revoked: other.text, objects, writtenAt: 1, writtenBy: 'a test' });
  const repository = new SignedRepository(below, { trusted: [own], own });
  expect(await repository.putIfAbsent('a/b/c.json', bytes('2'))).toBe('exists');
  expect(text(await repository.get('a/b/c.json'))).toBe('1');
  await repository.delete('a/b/c.json');
  expect(await repository.putIfAbsent('a/b/c.json', bytes('2'))).toBe('created');
  expect(text(await repository.get('a/b/c.json'))).toBe('2');
});

test('reads the object of an untrusted key only on request', async () => {
  const below = new MemoryRepository();
  await new SignedRepository(below, { trusted: [other], own: other }).putIfAbsent('a/b/c.json', bytes('1'));
  const repository = new SignedRepository(below, { trusted: [own], own });
  expect(await repository.get('a/b/c.json')).toBeUndefined();
  expect(text(await repository.signed.getUntrusted('a/b/c.json'))).toBe('1');
  expect(await repository.signed.getUntrusted('a/b/c')).toBeUndefined();
});

test('replaces a damaged object that a revoked key has signed', async () => {
  const below = new MemoryRepository();
  await new SignedRepository(below, { trusted: [other], own: other }).putIfAbsent('a/b/c.json', bytes('1'));
  const [name = ''] = await collect(below.list('a/'));
  const signed = new SignedRepository(below, { trusted: [publicHalf(other), own], own });
  const { objects } = await listRetained({ raw: below, signed, prefixes: ['a/'] }, other.text);
  await retainObjects({ signed }, { revoked: other.text, objects, writtenAt: 1, writtenBy: 'a test' });
  await below.put(name, bytes('rotten'));
  const open = () => new SignedRepository(below, { trusted: [own], own });
  await open().put('a/b/c.json', bytes('1'));
  expect(text(await open().get('a/b/c.json'))).toBe('1');
});

test('does not report an object as damaged if it is pruned while its key is being revoked', async () => {
  const below = new MemoryRepository();
  const signed = new SignedRepository(below, { trusted: [other], own: other });
  await signed.putIfAbsent('a/b/c.json', bytes('1'));
  const raw = withMethods(below, { get: (name) => below.delete(name).then(() => below.get(name)) });
  expect(await listRetained({ raw, signed, prefixes: ['a/'] }, other.text)).toEqual({
    objects: {},
    unused: [],
  });
});

test('during a key rotation, reads and does not duplicate the objects of either key, but does not support fencing', async () => {
  const below = new MemoryRepository();
  const trusted = [publicHalf(own), publicHalf(other)];
  const [before, after] = [own, other].map((key) => new SignedRepository(below, { trusted, own: key }));
  await before?.putIfAbsent('a/b/1.json', bytes('1'));
  expect(await after?.putIfAbsent('a/b/1.json', bytes('2'))).toBe('exists');
  expect(text(await after?.get('a/b/1.json'))).toBe('1');
  await after?.putIfAbsent('a/b/2.json', bytes('2'));
  expect(text(await before?.get('a/b/2.json'))).toBe('2');
  expect(await collect(before?.list('a/b/') ?? new MemoryRepository().list(''))).toEqual([
    'a/b/1.json',
    'a/b/2.json',
  ]);
  expect(await after?.probe()).toMatchObject({
    createIfAbsent: false,
    problems: [expect.stringMatching(/Several keys are trusted/)],
  });
});

test('lets only recipients read encrypted objects, and rejects writes from other clients', async () => {
  const below = new MemoryRepository();
  const keys = { trusted: [own], own };
  await new SignedRepository(below, keys).putIfAbsent('a/b/before.json', bytes('a secret'));
  const writer = new SignedRepository(encryptedFor(below), keys);
  await writer.putIfAbsent('a/b/c.json', bytes('a secret'));
  expect(text(await writer.get('a/b/before.json'))).toBe('a secret');
  expect(text(await writer.get('a/b/c.json'))).toBe('a secret');
  const [name = ''] = await collect(below.list('a/b/c.json.'));
  expect(text(await below.get(name))).not.toContain('secret');

  const stranger = new SignedRepository(encryptedFor(below, await newIdentity()), keys);
  await expect(stranger.get('a/b/c.json')).rejects.toThrow(/not encrypted for this machine's identity/);
  const unaware = new SignedRepository(new EncryptedRepository(below), keys);
  await expect(unaware.get('a/b/c.json')).rejects.toThrow(/repository\.keys\.identity/);
  for (const one of [stranger, unaware])
    await expect(one.putIfAbsent('a/b/d.json', bytes('a secret'))).rejects.toMatchObject({
      failure: 'denied',
    });
});

test('rejects a plaintext write to a cluster that others encrypt, even before the client has read anything', async () => {
  const below = new MemoryRepository();
  const keys = { trusted: [own], own };
  const entries = 'clusters/a/data/1/x.entries';
  await new SignedRepository(new EncryptedRepository(below), keys).put(
    entries,
    bytes('in the clear, as all is'),
  );
  await new SignedRepository(encryptedFor(below), keys).put('clusters/a/config/1.json', bytes('recipients'));
  const unaware = new SignedRepository(new EncryptedRepository(below), keys);
  await expect(unaware.put(entries, bytes('a secret'))).rejects.toMatchObject({ failure: 'denied' });
});

test('reports a list of retained objects that it cannot decrypt as encrypted, not as forged', async () => {
  const below = new MemoryRepository();
  const keys = { trusted: [own], own };
  const signed = new SignedRepository(encryptedFor(below), keys);
  const signers = { raw: below, signed, prefixes: ['a/'] };
  await retainObjects(signers, { revoked: other.text, objects: {}, writtenAt: 1, writtenBy: 'a test' });
  const unaware = new SignedRepository(new EncryptedRepository(below), keys);
  await unaware.get('a/b/c.json');
  expect(unaware.signed.passedOver).toMatchObject([{ problem: expect.stringMatching(/^It is encrypted/) }]);
});

test('detects an encrypted object that was swapped, or forged by an attacker who knows the recipients', async () => {
  const below = new MemoryRepository();
  const repository = new SignedRepository(encryptedFor(below), { trusted: [own], own });
  for (const key of ['a/1.json', 'a/2.json']) await repository.putIfAbsent(key, bytes(key));
  const [one = '', two = ''] = await collect(below.list('a/'));
  await below.put(one, (await below.get(two)) ?? new Uint8Array());
  await expect(repository.get('a/1.json')).rejects.toMatchObject({ failure: 'corrupt' });
  await encryptedFor(below).put(two, bytes('a lie'));
  await expect(repository.get('a/2.json')).rejects.toMatchObject({ failure: 'corrupt' });
});
