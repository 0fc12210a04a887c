import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, expect, test } from 'vitest';
import { Options } from '../../../src/cli/options.ts';
import { openWebhook } from '../../../src/cli/webhook.ts';
import type { App } from '../../../src/commands/shared/app.ts';
import { ping } from '../../../src/serve.ts';

const cleanUps: (() => void)[] = [];
afterEach(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp();
});

/**
 * Starts a real HTTP receiver that replies through `answer`, and opens a webhook to it. Retry delays elapse
 * immediately. The final wait at shutdown elapses immediately only if `isLate` is true.
 */
async function receiver(answer: (response: ServerResponse, count: number) => void, isLate = false) {
  const [told, said, ends]: [{ code: string }[], string[], (() => Promise<void>)[]] = [[], [], []];
  let count = 0;
  const server = createServer(async (request, response) => {
    const message = JSON.parse(await text(request));
    count += 1;
    answer(response, count);
    if (response.statusCode === 200) told.push(message);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const close = () => {
    server.close();
    server.closeAllConnections();
  };
  cleanUps.push(close);
  const app = {
    readText: async () => `http://127.0.0.1:${(server.address() as AddressInfo).port}/T0P-S3CRET\n`,
    anyConfig: async () => ({ cluster: { name: 'orders' } }),
    ping,
    clock: {
      now: () => 7,
      sleep: async (ms: number, signal: AbortSignal) => {
        if (ms === 5_000 && !isLate) await once(signal, 'abort');
      },
    },
    reporter: { warn: (line: string) => said.push(line) },
    defer: (end: () => Promise<void>) => ends.push(end),
  } as unknown as App;
  const tell = await openWebhook(app, new Options({ webhookFile: 'hook' }));
  const alarm = (code: string) => tell({ event: 'alarm', code, logId: null, message: `${code} is gone.` });
  return { alarm, tell, told, said, close, end: () => Promise.all(ends.map((one) => one())) };
}

test('retries a failing webhook and delivers the alarms in order, without blocking the caller', async () => {
  const tried: (() => void)[] = [];
  const allTaken = new Promise<void>((resolve) => tried.push(resolve));
  const { alarm, tell, told, said, end } = await receiver((response, count) => {
    response.writeHead(count < 5 ? 500 : 200).end();
    if (count === 7) tried[0]?.();
  });
  for (const code of ['A', 'B']) alarm(code);
  tell({ event: 'cleared', code: 'A', logId: '3', message: 'A is gone.' });
  expect(told).toEqual([]);
  await allTaken;
  await end();
  expect(told.map(({ code }) => code)).toEqual(['A', 'B', 'A']);
  expect(told[2]).toEqual({
    schemaVersion: 1,
    cluster: 'orders',
    event: 'cleared',
    code: 'A',
    logId: '3',
    text: 'orders: resolved: A is gone.',
    at: 7,
  });
  expect(said).toEqual([]);
});

test('drops an alarm after five attempts, warns without revealing the URL, and sends the next one', async () => {
  const taken: (() => void)[] = [];
  const isTaken = new Promise<void>((resolve) => taken.push(resolve));
  const { alarm, told, said, end } = await receiver((response, count) => {
    response.writeHead(count <= 5 ? 500 : 200).end();
    if (count === 6) taken[0]?.();
  });
  for (const code of ['A', 'B']) alarm(code);
  await isTaken;
  await end();
  expect(told.map(({ code }) => code)).toEqual(['B']);
  expect(said).toEqual(['The webhook did not accept the alarm A: it answered 500']);
});

test('warns without revealing the URL when the receiver is down', async () => {
  const { alarm, said, close, end } = await receiver(() => {});
  close();
  alarm('A');
  await end();
  expect(said).toEqual([
    expect.stringMatching(/^The webhook did not accept the alarm A: connect ECONNREFUSED/),
  ]);
  expect(said.join()).not.toContain('S3CRET');
});

test('queues only the newest 100 alarms for a receiver that never replies, and does not delay shutdown', async () => {
  const { alarm, said, end } = await receiver(() => {}, true);
  for (let count = 0; count < 200; count += 1) alarm(String(count));
  await end();
  expect(said).toHaveLength(101);
  expect(said.at(-1)).toBe('The webhook did not accept the alarm 199: the command was stopped');
});
