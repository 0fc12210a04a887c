import { describe, expect, test } from 'vitest';
import { type ComparisonRequest, compareMembers } from '../../../src/log/metastore/etcd/divergence.ts';
import { refusal } from '../../../src/log/metastore/etcd/failures.ts';
import { encodeText } from '../../../src/log/metastore/etcd/gateway.ts';

/** A member is the list of keys that it has written. The first write has revision 1. */
type Writes = string[];
type Range = { key: string; range_end?: string; revision?: string; limit?: string; keys_only?: boolean };

interface Scene {
  readonly voters?: number;
  /** Runs before each request, and may throw its error. */
  readonly before?: (name: string, range: Range) => void;
}

function answer(writes: Writes, name: string, { key, range_end, revision, limit }: Range) {
  const header = { cluster_id: '1', member_id: name, revision: String(writes.length) };
  if (range_end === undefined) return { header };
  if (Number(revision) > writes.length) throw refusal(400, 'required revision is a future revision');
  const latest = new Map(writes.slice(0, Number(revision)).map((written, index) => [written, index + 1]));
  const keys = [...latest.keys()].filter((one) => one >= atob(key) && one < atob(range_end)).sort();
  const kvs = keys
    .slice(0, Number(limit))
    .map((one) => ({ key: encodeText(one), mod_revision: String(latest.get(one)) }));
  return { header, kvs, more: keys.length > kvs.length };
}

async function compare(cluster: Record<string, Writes>, { voters, before }: Scene = {}) {
  const members = Object.keys(cluster).map((name) => ({ endpoint: name, memberId: name }));
  const ask: ComparisonRequest['ask'] = async (name, call, request) => {
    const range = call.request.parse(request) as Range;
    before?.(name, range);
    return call.reply.parse(answer(cluster[name] ?? [], name, range));
  };
  const found = await compareMembers({ members, voters: voters ?? members.length, prefix: '/x', ask });
  return { differences: Object.fromEntries(found.differences), failed: [...found.failures.keys()] };
}

const all = () => ['/x/a', '/x/b', '/x/a', '/x/c'];
const keepWriting = (cluster: Record<string, Writes>, key: string) => () => {
  for (const writes of Object.values(cluster)) writes.push(key);
};

describe('the comparison of etcd members', () => {
  test.each([
    ['has skipped the last writes', all().slice(0, 2)],
    ['has applied a write twice', [...all(), '/x/c']],
    ['has other writes at the same revision', ['/x/a', '/x/b', '/x/b', '/x/c']],
  ])('names a member that %s', async (_, m2) => {
    expect((await compare({ m1: all(), m2, m3: all() })).differences).toEqual({ m2: 'majority' });
  });

  test('names that member while the writes of another application hide its lower revision', async () => {
    const cluster = { m1: all().slice(0, 3), m2: all(), m3: all() };
    const { differences } = await compare(cluster, { before: keepWriting(cluster, '/other') });
    expect(differences).toEqual({ m1: 'majority' });
  });

  test('names no member of a healthy cluster that is written to between all requests', async () => {
    const cluster = { m1: all(), m2: all(), m3: all() };
    const found = await compare(cluster, { before: keepWriting(cluster, '/x/a') });
    expect(found).toEqual({ differences: {}, failed: [] });
  });

  test.each(['required revision has been compacted', 'request timed out', 'permission denied'])(
    'leaves out a member that answers "%s"',
    async (message) => {
      const before = (name: string, { revision }: Range) => {
        if (name === 'm3' && revision !== undefined) throw refusal(400, message);
      };
      const found = await compare({ m1: all(), m2: all(), m3: all() }, { before });
      expect(found).toEqual({ differences: {}, failed: ['m3'] });
    },
  );

  test('finds no majority among three different members, or if the deciding voter cannot be asked', async () => {
    const three = await compare({ m1: all().slice(0, 2), m2: all().slice(0, 3), m3: all() });
    expect(three.differences).toEqual({ m1: 'others', m2: 'others', m3: 'others' });
    const two = await compare({ m1: all().slice(0, 2), m2: all() }, { voters: 3 });
    expect(two.differences).toEqual({ m1: 'others', m2: 'others' });
    const ofFive = await compare({ m1: all().slice(0, 2), m2: all(), m3: all() }, { voters: 5 });
    expect(Object.values(ofFive.differences)).toEqual(['others', 'others', 'others']);
  });

  test('needs five requests to a member with 12,000 keys, and downloads no value', async () => {
    const many = () => Array.from({ length: 12_000 }, (_, index) => `/x/${index}`);
    const ranges: Range[] = [];
    const before = (name: string, range: Range) => name === 'm1' && ranges.push(range);
    await compare({ m1: many(), m2: many(), m3: many() }, { before });
    expect(ranges.map(({ keys_only }) => keys_only)).toEqual(Array(5).fill(true));
    const m3 = many().with(9_999, '/x/9999-other');
    expect((await compare({ m1: many(), m2: many(), m3 })).differences).toEqual({ m3: 'majority' });
  });
});
