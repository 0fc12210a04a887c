import { expect, test } from 'vitest';
import { NoCredentials, PortError } from '../../../src/core/errors.ts';
import { NoAccess, withOptionalAccess } from '../../../src/repository/optionalAccess.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

const DETAILS = { subject: 's3 get', message: 'refused' };

function failingWith(failure: Error | undefined) {
  const store = { failure, requests: 0, now: 0 };
  const get = async () => {
    store.requests += 1;
    if (store.failure) throw store.failure;
    return undefined;
  };
  return {
    store,
    repository: withOptionalAccess(withMethods(new MemoryRepository(), { get }), { now: () => store.now }),
  };
}

test('waits for only one search for credentials, and finds later ones in the background', async () => {
  const { store, repository } = failingWith(new NoCredentials('denied', DETAILS));
  await expect(repository.get('a')).rejects.toThrow(NoAccess);
  await expect(repository.get('b')).rejects.toThrow(NoAccess);
  await expect(toArray(repository.list(''))).rejects.toThrow(NoAccess);
  expect(store.requests).toBe(1);
  Object.assign(store, { failure: undefined, now: 10_000 });
  await expect(repository.get('a')).rejects.toThrow(NoAccess);
  expect(await repository.get('a')).toBeUndefined();
});

test('tries refused credentials again at the next read', async () => {
  const { store, repository } = failingWith(new PortError('denied', DETAILS));
  await expect(repository.get('a')).rejects.toThrow(NoAccess);
  store.failure = undefined;
  expect(await repository.get('a')).toBeUndefined();
});

test('does not mistake an outage for a lack of access', async () => {
  const { store, repository } = failingWith(new PortError('unavailable', DETAILS));
  await expect(repository.get('a')).rejects.toBe(store.failure);
});
