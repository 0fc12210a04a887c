import { expect, test } from 'vitest';
import { appendAll, markPauses, splitLines } from '../../../src/engines/native/client/appendLines.ts';
import { realClock } from '../../support/realClock.ts';

test('the lines of a slow pipe are appended before more arrive', async () => {
  const batches: string[][] = [];
  const log = {
    async append(batch: Uint8Array[]) {
      batches.push(batch.map(String));
      return { outcome: 'acknowledged', positions: batch.map(() => 0n) };
    },
  };
  async function* pipe() {
    yield Buffer.from('one\n\nt');
    await expect.poll(() => batches.length).toBe(1);
    yield Buffer.from('wo\n');
  }
  const { entries } = await appendAll(log as never, splitLines(markPauses(pipe(), realClock)));
  expect([entries, batches]).toEqual([3, [['one', ''], ['two']]]);
});
