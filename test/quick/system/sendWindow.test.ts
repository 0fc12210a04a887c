import { expect, test } from 'vitest';
import { SendWindow } from '../../../src/system/sendWindow.ts';

const MIB = 2 ** 20;

/** Sends chunks over a link in virtual time, and returns its busy share and the longest time that a chunk took. */
async function send({ bytesPerMs, roundTripMs }, totalBytes) {
  let [now, freeAt, longestMs] = [0, 0, 0];
  const window = new SendWindow({ now: () => now });
  const replies = [];
  const transmit = (bytes) =>
    new Promise((resolve) => {
      freeAt = Math.max(freeAt, now) + bytes / bytesPerMs;
      longestMs = Math.max(longestMs, freeAt + roundTripMs - now);
      replies.push({ at: freeAt + roundTripMs, resolve });
    });
  let isSending = true;
  const sending = (async () => {
    for (let sent = 0, bytes = 0; sent < totalBytes; sent += bytes) {
      const chunk = window.chunkBytes;
      bytes = chunk;
      (await window.reserve(chunk))(() => transmit(chunk));
    }
    isSending = false;
  })();
  do {
    await new Promise(setImmediate);
    const reply = replies.shift();
    now = reply?.at ?? now;
    reply?.resolve();
  } while (isSending || replies.length > 0);
  await sending;
  return { busy: totalBytes / bytesPerMs / now, longestMs };
}

test.for([
  { name: '4 Mbit/s', bytesPerMs: 500, roundTripMs: 60, mebibytes: 20 },
  { name: '20 Mbit/s', bytesPerMs: 2_500, roundTripMs: 60, mebibytes: 50 },
  { name: '1 Gbit/s', bytesPerMs: 125_000, roundTripMs: 100, mebibytes: 1_000 },
])('keeps a link of $name busy, and its queue short', async (link) => {
  const { busy, longestMs } = await send(link, link.mebibytes * MIB);
  expect(busy).toBeGreaterThan(0.8);
  expect(longestMs).toBeLessThan(3_000);
});

test('sends a request that is larger than the window, and frees its room if it fails', async () => {
  const window = new SendWindow({ now: () => 0 });
  const failing = await window.reserve(100 * MIB);
  const next = window.reserve(1);
  await expect(failing(() => Promise.reject(new Error('lost')))).rejects.toThrow('lost');
  expect(await (await next)(async () => 'sent')).toBe('sent');
});
