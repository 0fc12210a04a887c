import { describe, expect, test } from 'vitest';
import type { LogId } from '../../../src/core/ids.ts';
import type { Generation } from '../../../src/core/native/generation.ts';
import { inferTail, tailAnswer } from '../../../src/core/native/tail.ts';
import type { Loglet } from '../../../src/log/loglets/loglet.ts';

export interface LogletWorld {
  /** An active, empty loglet. */
  readonly loglet: Loglet;
  readonly logId: LogId;
  readonly generation: Generation;
  sleep(ms: number): Promise<void>;
  /** Returns the loglet from which the entries are read once it is sealed. It defaults to `loglet`. */
  ended?(): Promise<Loglet>;
}

const encode = (texts: readonly string[]) => texts.map((text) => new TextEncoder().encode(text));
const numbered = (name: string, count: number) => Array.from({ length: count }, (_, at) => `${name}${at}`);

async function readTexts(loglet: Loglet, from: bigint, to: bigint): Promise<string[]> {
  const texts: string[] = [];
  for (let next = from; next < to; ) {
    const chunk = await loglet.read({ from: next, to, determined: true });
    if (chunk.read === 'none') throw new Error(`position ${next} was not served`);
    for (const { position, payload } of chunk.entries) {
      expect(position).toBe(next++);
      texts.push(new TextDecoder().decode(payload));
    }
  }
  return texts;
}

/** The behaviour that every kind of loglet must have. */
export function logletContract(name: string, create: () => Promise<LogletWorld>): void {
  const check = (title: string, body: (world: LogletWorld, start: bigint) => Promise<void>) =>
    test(title, async () => {
      const world = await create();
      await body(world, world.loglet.segment.start);
    });

  describe(`the Loglet contract: ${name}`, () => {
    check('appends take consecutive positions, and the tail follows them', async ({ loglet }, start) => {
      expect(await loglet.tail()).toEqual({ ok: true, value: { tail: start } });
      let from = start;
      for (const batch of [['a'], ['b', '', 'd', 'e', 'f'], ['g', 'h']]) {
        expect(await loglet.append(encode(batch))).toEqual({ outcome: 'acknowledged', from });
        from += BigInt(batch.length);
        expect(await loglet.tail()).toEqual({ ok: true, value: { tail: from } });
      }
      expect(await readTexts(loglet, start, from)).toEqual(['a', 'b', '', 'd', 'e', 'f', 'g', 'h']);
      expect(await readTexts(loglet, start + 3n, start + 4n)).toEqual(['d']);
    });

    check('concurrent batches stay whole and leave no gap', async ({ loglet }, start) => {
      const batches = [1, 7, 2, 1, 12, 3].map((size, writer) => numbered(`w${writer}-`, size));
      const outcomes = await Promise.all(batches.map((batch) => loglet.append(encode(batch))));
      const log = await readTexts(loglet, start, start + 26n);
      for (const [at, outcome] of outcomes.entries()) {
        const batch = batches[at] ?? [];
        const from = outcome.outcome === 'acknowledged' ? Number(outcome.from - start) : -1;
        expect(log.slice(from, from + batch.length)).toEqual(batch);
      }
    });

    check('nothing is served at the tail', async ({ loglet }, start) => {
      await loglet.append(encode(['a', 'b']));
      const beyond = await loglet.read({ from: start + 2n, to: start + 9n, determined: false });
      expect(beyond).toMatchObject({ read: 'none', damaged: false });
    });

    check('a seal stops appends, and its tail covers every acknowledged entry', async (world, start) => {
      const { loglet, generation } = world;
      await loglet.append(encode(numbered('e', 5)));
      for (const _ of ['first', 'repeated']) {
        const { copies } = await loglet.seal(generation);
        const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
        expect(inferTail(loglet.segment, answers)).toMatchObject({ kind: 'tail', tail: start + 5n });
      }
      const ended = (await world.ended?.()) ?? loglet;
      expect(await ended.append(encode(['late']))).toMatchObject({
        outcome: 'rejected',
        refusal: { code: 'sealed' },
      });
      expect(await ended.tail()).toMatchObject({ ok: false, refusal: { code: 'sealed' } });
      expect(await readTexts(ended, start, start + 5n)).toEqual(numbered('e', 5));
    });

    check('a trim deletes the entries below it and keeps the others', async (world, start) => {
      const { loglet, generation, logId } = world;
      await loglet.append(encode(numbered('e', 9)));
      // A store deletes only entries that it knows to be committed, and it learns that shortly after the
      // append.
      let first: Awaited<ReturnType<Loglet['read']>>;
      do {
        await loglet.trim(generation, logId, start + 4n);
        first = await loglet.read({ from: start + 3n, to: start + 9n, determined: true });
        await world.sleep(5);
      } while (first.read === 'entries');
      expect(first.replies).toContainEqual(
        expect.objectContaining({ refusal: { code: 'trimmed', firstHeld: start + 4n } }),
      );
      expect(await readTexts(loglet, start + 4n, start + 9n)).toEqual(numbered('e', 9).slice(4));
    });
  });
}
