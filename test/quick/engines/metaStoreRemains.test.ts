import { describe, expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { hasOwnWrites } from '../../../src/engines/metastore/compareSurvivors.ts';
import { ChangingData } from '../../../src/engines/metastore/hosts/fetch.ts';
import { RejectedCopy } from '../../../src/engines/metastore/privateProcess.ts';
import { inspectRemains } from '../../../src/engines/metastore/remains.ts';

const NAMES = ['m1', 'm2', 'm3'];
const RULES = { count: () => 1, compare: () => 0 };
const FAILURE = { subject: 'the data', message: 'it cannot be used' };

/** `writes` has the checksum of the write at each revision. */
function aCopy(revision: number, writes: Record<number, number> = {}) {
  const history = { revisions: Object.keys(writes).map(Number), checksums: Object.values(writes) };
  return {
    engine: 'etcd',
    revision: `${revision}`,
    sound: true,
    otherKeys: 1,
    writes: history,
    problems: [],
  };
}

/** No member answers this machine. `copies` has the result of reading each host that has data. */
function inspect(copies: Record<string, object>, running: string[], replace: string[] = []) {
  const members = NAMES.map((name) => ({ name, state: 'silent', peers: [], detail: 'status 503' }));
  const admin = {
    kind: 'etcd',
    inspectHosts: async () =>
      NAMES.map((name) => ({
        name,
        state: 'ready',
        hasData: name in copies,
        isRunning: running.includes(name),
      })),
    findUnnamed: async () => Object.keys(copies).map((name) => ({ origin: 'member', name })),
    read: ({ name }) => (copies[name] instanceof Error ? Promise.reject(copies[name]) : copies[name]),
    checkRestore: async () => [],
  };
  return inspectRemains({ admin, rules: RULES, members, given: [], replace } as never);
}

describe('members that do not answer this machine', () => {
  const intact = { m1: aCopy(9), m2: aCopy(9), m3: aCopy(9) };

  test.each([
    ['a majority runs with intact data', intact, ['m1', 'm3'], 'm1 and m3 are running'],
    [
      'a majority runs with data that cannot be copied',
      { ...intact, m2: new PortError('unavailable', FAILURE) },
      ['m1', 'm2'],
      'm1 and m2 are running',
    ],
    [
      'one of them still writes',
      { m1: new ChangingData('unavailable', FAILURE) },
      ['m1'],
      'data of m1 changed',
    ],
  ])('are not replaced if %s', async (_, copies, running, sign) => {
    const refused = { code: 'E_SERVER_ALIVE', message: expect.stringMatching(`${sign}.*status 503`) };
    await expect(inspect(copies, running)).rejects.toMatchObject(refused);
    await expect(inspect(copies, running, NAMES)).rejects.toMatchObject(refused);
  });

  test.each([
    ['only a minority runs', intact, ['m1']],
    ['the others have no usable data', { m1: aCopy(9), m2: new RejectedCopy('unavailable', FAILURE) }, NAMES],
  ])('are recovered if %s', async (_, copies, running) => {
    expect((await inspect(copies, running)).chosen?.name).toBe('m1');
  });
});

describe('a survivor that is not chosen', () => {
  const chosen = aCopy(9, { 2: 20, 5: 50, 9: 90 });

  test.each([
    ['lags', aCopy(4, { 2: 20 }), false],
    ['has writes that were compacted later', aCopy(6, { 2: 20, 3: 30, 5: 50, 6: 60 }), false],
    ['has another write at the same revision', aCopy(6, { 2: 20, 3: 30, 5: 51 }), true],
  ])('is protected only if its history differs: it %s', async (_, other, isUnique) => {
    const remains = await inspect({ m1: chosen, m2: other }, []);
    expect(remains.chosen?.name).toBe('m1');
    expect(remains.data.get('m2')).toMatchObject({ isUnique });
  });
});

describe('the keys of other applications', () => {
  const withKeys = (copy: object, keys: Record<string, number>) => ({
    ...copy,
    checksums: new Map(Object.entries(keys)),
  });

  test('are named if a survivor differs from the chosen one, even if nothing proves a divergence', async () => {
    const m1 = withKeys(aCopy(9), { '/same': 1, '/balance': 2, '/new': 3 });
    const m2 = withKeys(aCopy(5), { '/same': 1, '/balance': 5, '/paid': 4 });
    const { caveats } = await inspect({ m1, m2, m3: withKeys(aCopy(4), { '/same': 1 }) }, []);
    expect(caveats).toEqual([expect.stringMatching(/^m2 holds 2 keys .* m1 .*\("\/balance", "\/paid"\)/)]);
  });

  test.each([
    ['has written beyond the kept revision', aCopy(12, { 12: 1 }), { '/a': 2 }, true],
    ['differs only in its registers', aCopy(5, { 5: 2 }), { '/a': 1 }, false],
    ['is an earlier state', aCopy(5, { 5: 1 }), { '/a': 2 }, false],
  ])('need a consent only if they are new: a copy that %s', (_, copy, keys, isNew) => {
    const kept = withKeys(aCopy(9, { 5: 1 }), { '/a': 1 });
    expect(hasOwnWrites(withKeys(copy, keys) as never, kept as never)).toBe(isNew);
  });

  test.each([
    [7, true],
    [3, false],
  ])(
    'are compared by revision after a recovery has compacted the history: revision %i',
    (revision, isNew) => {
      const writtenAt = (copy: object, at: number) => ({
        ...withKeys(copy, { '/a': at }),
        modifiedAt: new Map([['/a', BigInt(at)]]),
      });
      const kept = writtenAt(aCopy(1_000_000, { 5: 5 }), 5);
      expect(hasOwnWrites(writtenAt(aCopy(9, { [revision]: 1 }), revision), kept)).toBe(isNew);
      const withoutKey = { ...aCopy(9, { [revision]: 1 }), checksums: new Map(), modifiedAt: new Map() };
      expect(hasOwnWrites(withoutKey, kept)).toBe(isNew);
    },
  );
});
