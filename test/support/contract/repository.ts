import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Repository } from '../../../src/repository/repository.ts';
import { collect } from '../snapshots.ts';

/** A new, empty repository, and a way to open more clients of it. */
export interface RepositoryUnderTest {
  readonly repository: Repository;
  another(): Promise<Repository>;
  stop(): Promise<void>;
}

const bytes = (text: string) => new TextEncoder().encode(text);

/** The contract tests that every Repository must pass (src/repository/repository.ts). */
export function repositoryContract(name: string, start: () => Promise<RepositoryUnderTest>): void {
  describe(`Repository contract: ${name}`, () => {
    let subject: RepositoryUnderTest;
    let repository: Repository;

    beforeEach(async () => {
      subject = await start();
      repository = subject.repository;
    });
    afterEach(() => subject.stop());

    const text = async (key: string, from = repository) => {
      const found = await from.get(key);
      return found && new TextDecoder().decode(found);
    };

    test('starts empty', async () => {
      expect(await repository.get('a/b.json')).toBeUndefined();
      expect(await collect(repository.list(''))).toEqual([]);
    });

    test('returns exactly the bytes that were put, including binary and empty values', async () => {
      const all = randomBytes(300_000);
      expect(await repository.putIfAbsent('a/b.bin', all)).toBe('created');
      expect(Buffer.from((await repository.get('a/b.bin')) ?? []).equals(all)).toBe(true);
      await repository.putIfAbsent('empty', new Uint8Array());
      expect(await repository.get('empty')).toHaveLength(0);
    });

    test('keeps no reference to the bytes that it takes or returns', async () => {
      const content = randomBytes(1_200_000);
      const written = Buffer.from(content);
      await repository.putIfAbsent('k', written);
      written.fill(0);
      const [first, second] = await Promise.all([repository.get('k'), repository.get('k')]);
      first.fill(0);
      expect([second, await repository.get('k')].map((read) => content.equals(read))).toEqual([true, true]);
    });

    test('an object that is much larger than its name states is damaged', async () => {
      const key = `a/0-1-0000000165-${'a'.repeat(64)}.entries`;
      await repository.put(key, Buffer.alloc(2 * 1024 * 1024));
      await expect(repository.get(key)).rejects.toMatchObject({
        failure: 'corrupt',
        detail: 'it is larger than the 165 bytes that its name states',
      });
    });

    test('putIfAbsent never overwrites an existing value', async () => {
      expect(await repository.putIfAbsent('k', bytes('first'))).toBe('created');
      expect(await repository.putIfAbsent('k', bytes('second'))).toBe('exists');
      expect(await (await subject.another()).putIfAbsent('k', bytes('third'))).toBe('exists');
      expect(await text('k')).toBe('first');
    });

    test('exactly one of 20 concurrent putIfAbsent calls succeeds, and its value is stored', async () => {
      const another = await subject.another();
      const outcomes = await Promise.all(
        Array.from({ length: 20 }, (_, writer) =>
          (writer % 2 === 0 ? repository : another).putIfAbsent('k', bytes(`writer ${writer}`)),
        ),
      );
      expect(outcomes.filter((outcome) => outcome === 'created')).toHaveLength(1);
      expect(await text('k')).toBe(`writer ${outcomes.indexOf('created')}`);
    });

    test('put replaces an existing value', async () => {
      await repository.put('HEAD.json', bytes('1'));
      await repository.put('HEAD.json', bytes('2'));
      expect(await text('HEAD.json')).toBe('2');
    });

    test('a write is immediately visible to the reads and listings of another client', async () => {
      const another = await subject.another();
      await repository.putIfAbsent('a/1', bytes('x'));
      expect(await text('a/1', another)).toBe('x');
      expect(await collect(another.list('a/'))).toEqual(['a/1']);
    });

    test('lists by prefix, in ascending order of the whole key', async () => {
      const keys = [
        'logs/1/0002',
        'logs/1/0001',
        'logs/1-x/9',
        'logs/1.y/9',
        'logs/10/0001',
        'log',
        'logs/2',
      ];
      for (const key of keys) await repository.putIfAbsent(key, bytes(key));
      expect(await collect(repository.list(''))).toEqual([...keys].sort());
      expect(await collect(repository.list('logs/1/'))).toEqual(['logs/1/0001', 'logs/1/0002']);
      expect(await collect(repository.list('logs/1'))).toEqual(
        keys.filter((key) => key.startsWith('logs/1')).sort(),
      );
      expect(await collect(repository.list('logs/1/0001'))).toEqual(['logs/1/0001']);
      expect(await collect(repository.list('none/'))).toEqual([]);
    });

    test('a listing reports the size of a chunk', async () => {
      const key = `c/sha256-${'0'.repeat(64)}.chunk`;
      await repository.putIfAbsent(key, bytes('seven b'));
      const reports = [];
      await collect(repository.list('c/', { onSize: (...report) => reports.push(report) }));
      expect(reports).toEqual([[key, expect.arrayContaining([7])]]);
    });

    test('lists only the keys between two bounds, which need not exist', async () => {
      const keys = ['r/a/1', 'r/a/3', 'r/b/1', 'r/b/3', 'r/c/1'];
      for (const key of [...keys, 's/1']) await repository.putIfAbsent(key, bytes(key));
      const list = (range) => collect(repository.list('r/', range));
      expect(await list({ after: 'r/a/2' })).toEqual(keys.slice(1));
      expect(await list({ before: 'r/b/2' })).toEqual(keys.slice(0, 3));
      expect(await list({ after: 'r/a/3', before: 'r/c/1' })).toEqual(['r/b/1', 'r/b/3']);
      expect(await list({ after: 'r/b/' })).toEqual(keys.slice(2));
      expect(await list({ after: 'r/d' })).toEqual([]);
    });

    test('deletes a key, and ignores a key that does not exist', async () => {
      await repository.putIfAbsent('a/k', bytes('x'));
      await repository.delete('a/k');
      await repository.delete('a/k');
      expect(await repository.get('a/k')).toBeUndefined();
      expect(await collect(repository.list(''))).toEqual([]);
      expect(await repository.putIfAbsent('a/k', bytes('y'))).toBe('created');
    });

    test('the probe confirms every guarantee and leaves nothing behind', async () => {
      expect(await repository.probe()).toEqual({
        createIfAbsent: true,
        readAfterWrite: true,
        listAfterWrite: true,
        problems: [],
      });
      expect(await collect(repository.list(''))).toEqual([]);
    });

    test.each(['', '/', 'a//b', '../a', 'a/../b', 'a/', '/a', 'a b', 'a\0b', '.'])(
      'refuses the key "%s"',
      async (key) => {
        await expect(repository.putIfAbsent(key, bytes('x'))).rejects.toThrow(/not a repository key/);
      },
    );
  });
}
