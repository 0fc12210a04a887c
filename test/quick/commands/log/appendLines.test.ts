import { buffer } from 'node:stream/consumers';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../../src/core/limits.ts';
import { appendExport } from '../../../../src/engines/native/client/appendExport.ts';
import {
  abortable,
  appendAll,
  scanLines,
  splitLines,
  untilInterrupted,
  withoutByteOrderMark,
} from '../../../../src/engines/native/client/appendLines.ts';
import { createSpool } from '../../../../src/system/spool.ts';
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
  expect(taken).toBe(2);
});

test('stops at an oversized line, and reports that all earlier lines were appended', async () => {
  const cluster = await TestCluster.start();
  const lines = async function* () {
    yield Array.from({ length: 1_499 }, () => new Uint8Array(1));
    yield [new Uint8Array(1), new Uint8Array(LIMITS.entryBytes + 1), new Uint8Array(1)];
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
  const chunks = async function* () {
    yield Buffer.from(`${'x\n'.repeat(1_500)}an unfinished line`);
    stop.abort();
    // The producer never closes the stream.
    await new Promise(() => {});
  };
  const lines = untilInterrupted(splitLines(abortable(chunks(), stop.signal)), stop.signal);
  await expect(appendAll(cluster.client(), lines)).rejects.toMatchObject({
    code: 'E_INTERRUPTED',
    hint: expect.stringContaining('line 1501') as string,
  });
  expect(await cluster.client().checkTail()).toMatchObject({ tail: 1_500n });
});

test.each([
  ['efbbbf610a', '610a'],
  ['efbbbf', ''],
  ['efbb', 'efbb'],
  ['0aefbbbf', '0aefbbbf'],
])('turns the input %s into %s when it arrives byte by byte', async (input, expected) => {
  const bytes = async function* () {
    for (const byte of Buffer.from(input, 'hex')) yield Uint8Array.of(byte);
  };
  expect((await buffer(withoutByteOrderMark(bytes()))).toString('hex')).toBe(expected);
});

test('appends nothing when it is interrupted before the end of an export', async () => {
  const cluster = await TestCluster.start();
  const stop = new AbortController();
  const chunks = async function* () {
    yield Buffer.from('{"text":"a"}\n'.repeat(1_500));
    stop.abort();
    await new Promise(() => {});
  };
  await expect(
    appendExport(cluster.client(), chunks(), { spool: createSpool(), signal: stop.signal }),
  ).rejects.toMatchObject({ code: 'E_INTERRUPTED', context: { lines: 0 } });
  expect(await cluster.client().checkTail()).toMatchObject({ tail: 0n });
});

test('finds the same lines wherever the input is cut, also in a reused buffer', async () => {
  const pieces = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', '\n', '\r\n'), maxLength: 8 }));
  await fc.assert(
    fc.asyncProperty(pieces, fc.boolean(), async (texts, isReused) => {
      const chunks = async function* () {
        for (const text of texts) yield Buffer.from(text);
      };
      const found = [];
      for await (const lines of scanLines(chunks(), { longest: 1_000, refuse: Error as never, isReused }))
        found.push(...lines.map(String));
      const expected = texts.join('').split(/\r?\n/);
      expect(found).toEqual(expected.at(-1) === '' ? expected.slice(0, -1) : expected);
    }),
  );
});
