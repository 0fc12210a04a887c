import { expect, test } from 'vitest';
import { document } from '../../../../src/cli/terminal/output.ts';
import { ReadDocument } from '../../../../src/commands/log/readDocument.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { describeEntry, exportedLine } from '../../../../src/core/codec/exportedEntry.ts';
import { MIB } from '../../../../src/core/quantities.ts';
import { createSpool } from '../../../../src/system/spool.ts';

const ENTRIES = [
  Buffer.alloc(0),
  Buffer.from('"" \n'),
  Buffer.alloc(MIB + 1, 1),
  Buffer.from(`\ufeff${'é😀"\\\n'.repeat(100_000)}`),
  Buffer.alloc(100_001, 0xff),
  Buffer.alloc(0),
].map((payload, index) => ({ position: BigInt(index), payload }));

function expectInPieces(pieces: string[], whole: string): void {
  expect(pieces.map((piece) => Buffer.from(piece).toString()).join('') === whole).toBe(true);
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(MIB / 2);
}

test.each([0, 1, ENTRIES.length])('`log read --json` prints %i entries in small pieces', async (count) => {
  const spool = createSpool({ memoryBytes: 100 });
  const pieces: string[] = [];
  const read = new ReadDocument({
    out: { bytes: async (piece) => pieces.push(piece) },
    openSpool: () => spool,
  });
  const entries = ENTRIES.slice(0, count);
  for (let at = 0; at < count; at += 2) await read.add(entries.slice(at, at + 2));
  const head = { logId: 'a', from: 0n, next: 6n, unread: { from: 6n, servers: ['s1'] } };
  await read.print(head);
  await spool.close();
  expectInPieces(pieces, document({ ...head, entries: entries.map(describeEntry) }, 2));
});

test('`log export` yields a line in small pieces', () => {
  const from = { logletId: 'A', acknowledged: 'yes' };
  for (const entry of ENTRIES)
    expectInPieces([...exportedLine(entry, from)], `${toJson({ ...from, ...describeEntry(entry) })}\n`);
});
