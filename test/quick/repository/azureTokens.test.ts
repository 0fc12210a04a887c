import { BlobServiceClient } from '@azure/storage-blob';
import { expect, onTestFinished, test, vi } from 'vitest';
import { withOwnRenewal } from '../../../src/repository/backends/azureTokens.ts';

const MINUTE_MS = 60_000;

/** Returns a login service whose tokens last an hour, and a function that shows a request's token or error. */
function connect() {
  vi.useFakeTimers({ toFake: ['Date', 'setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const login = {
    isDown: false,
    requests: 0,
    async getToken() {
      login.requests += 1;
      if (login.isDown) throw new Error('the login is down');
      return { token: `t${login.requests}`, expiresOnTimestamp: Date.now() + 60 * MINUTE_MS };
    },
  };
  const httpClient = {
    sendRequest: ({ headers }) => Promise.reject(new Error(headers.get('authorization'))),
  };
  const options = { httpClient, retryOptions: { maxTries: 1 } };
  const service = new BlobServiceClient('https://127.0.0.1/account', withOwnRenewal(login), options);
  return { login, send: () => service.getProperties().catch(({ message }) => message) };
}

test('a token is reused, and is renewed before it expires', async () => {
  const { send } = connect();
  expect([await send(), await send()]).toEqual(['Bearer t1', 'Bearer t1']);
  await vi.advanceTimersByTimeAsync(59 * MINUTE_MS);
  expect([await send(), await send()]).toEqual(['Bearer t1', 'Bearer t2']);
});

test('an outage of the login fails requests once the token has expired, and leaves no task running', async () => {
  const { login, send } = connect();
  await send();
  login.isDown = true;
  await vi.advanceTimersByTimeAsync(59 * MINUTE_MS);
  expect([await send(), await send()]).toEqual(['Bearer t1', 'Bearer t1']);
  await vi.advanceTimersByTimeAsync(2 * MINUTE_MS);
  expect(login.requests).toBe(2);
  expect(await send()).toBe('the login is down');
  login.isDown = false;
  expect(await send()).toBe('Bearer t4');
});
