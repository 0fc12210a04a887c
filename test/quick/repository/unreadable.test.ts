import { expect, test } from 'vitest';
import { Requester } from '../../../src/repository/backends/requester.ts';
import { download } from '../../../src/repository/backends/unreadable.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const ABORTED = { name: 'Error', message: 'aborted', codes: ['ECONNRESET'] };
const answer = (name: string, status: number) => ({ name, status, message: 'failed', codes: [] });
const NAMES = ['data/a', 'data/b', 'data/c', 'data/d', 'repository.json'];

/** Downloads `data/b` from a store whose reads fail as `fails` says. */
function get(fails: (name: string, reads: number) => object | false, { isPaused = false } = {}) {
  let reads = 0;
  const client = {
    authenticate: async () => {},
    describe: (failure) => failure,
    async *list({ prefix, send }) {
      yield await send(async () => ({ names: NAMES.filter((name) => name.startsWith(prefix)) }));
    },
    read: async (name: string) => {
      reads += 1;
      const failure = fails(name, reads);
      return failure ? Promise.reject(failure) : Buffer.from(name);
    },
  };
  const requests = new Requester(client, {}, new VirtualClock());
  return download({ client, requests, prefix: '' }, 'data/b', ({ onPause, isReserved }) => {
    if (isPaused && !isReserved) {
      onPause();
      return Promise.reject(ABORTED);
    }
    return client.read('data/b');
  });
}

test.each([ABORTED, answer('InternalError', 500), answer('SlowDownRead', 503)])(
  '$name is damage only if other objects can be read',
  async (failure) => {
    await expect(get((name) => name === 'data/b' && failure)).rejects.toMatchObject({ failure: 'corrupt' });
    await expect(get(() => failure)).rejects.toMatchObject({ failure: 'unavailable' });
  },
);

test('a damaged neighbour does not hide the damage', async () => {
  await expect(get((name) => name < 'data/c' && ABORTED)).rejects.toMatchObject({ failure: 'corrupt' });
});

test('a connection that breaks after this client has paused it is not damage', async () => {
  expect(String(await get(() => false, { isPaused: true }))).toBe('data/b');
});

test('returns the object if the outage ends', async () => {
  expect(String(await get((_, reads) => reads <= 3 && ABORTED))).toBe('data/b');
});

test.each([
  ['a store that is up for one request', (_, reads) => reads !== 4 && ABORTED],
  ['a link that cuts off all large objects', (name) => name.startsWith('data/') && ABORTED],
  ['a throttled object', (name) => name === 'data/b' && answer('SlowDown', 503)],
  ['an object in an archive storage class', (name) => name === 'data/b' && answer('InvalidObjectState', 403)],
])('%s is not damage', async (_, fails) => {
  await expect(get(fails)).rejects.toMatchObject({ failure: 'unavailable' });
});
