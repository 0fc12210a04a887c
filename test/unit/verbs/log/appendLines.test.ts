import { expect, test } from 'vitest';
import { LIMITS } from '../../../../src/core/limits.ts';
import {
  appendAll,
  splitLines,
  untilInterrupted,
} from '../../../../src/engines/native/client/appendLines.ts';
import { TestCluster } from '../../../support/cluster.ts';

test('rejects a stream without newlines before it exhausts memory', async () => {
  let taken = 0;
  const endless = async function* () {
    for (;;) {
      taken += 1;
      yield new Uint8Array(LIMITS.entryBytes);
    }
  };
  await expect(splitLines(endless()).next()).rejects.toMatchObject({ code: 'E_USAGE' });
  expect(taken).toBe(9);
});

test('stops at an oversized line, and reports that all earlier lines were appended', async () => {
  const cluster = await TestCluster.start();
  const lines = async function* () {
    for (let line = 1; line <= 1_500; line += 1) yield new Uint8Array(1);
    yield new Uint8Array(LIMITS.entryBytes + 1);
    yield new Uint8Array(1);
  };
  await expect(appendAll(cluster.client(), lines())).rejects.toMatchObject({
    code: 'E_USAGE',
    message: expect.stringMatching(
      /^Line 1501 .* All earlier lines were appended; this line and later ones were not\.$/,
    ) as string,
  });
  expect(await cluster.client().checkTail()).toMatchObject({ tail: 1_500n });
});

test('stops between two lines on an interrupt, and reports the line to resume from', async () => {
  const cluster = await TestCluster.start();
  const stop = new AbortController();
  const lines = async function* () {
    for (let line = 1; line <= 1_500; line += 1) yield new Uint8Array(1);
    stop.abort();
    // The producer never closes the stream.
    await new Promise(() => {});
  };
  await expect(appendAll(cluster.client(), untilInterrupted(lines(), stop.signal))).rejects.toMatchObject({
    code: 'E_INTERRUPTED',
    hint: expect.stringContaining('line 1501') as string,
  });
  expect(await cluster.client().checkTail()).toMatchObject({ tail: 1_500n });
});
