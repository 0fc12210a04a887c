import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { DAY_MS } from '../../../src/core/quantities.ts';
import {
  compareMembers,
  findFormerStore,
  toStoreRecord,
} from '../../../src/engines/metastore/memberList/compare.ts';
import { listUnlistedVoters } from '../../../src/engines/metastore/unlistedMembers.ts';
import type { StoreRecord } from '../../../src/repository/checks/storeRecord.ts';

const voter = (n: number) => ({
  name: `member.m${n}`,
  address: `http://h${n}:2380`,
  clientUrl: `http://h${n}:2379`,
});
const member = (n: number) => ({
  name: `m${n}`,
  peerUrl: `http://h${n}:2380`,
  clientUrl: `http://h${n}:2379`,
});
const store = (...hosts: number[]) => ({ kind: 'etcd', addresses: hosts.map((n) => `http://h${n}:2379`) });
const recordOf = (hosts: number[], configured = hosts, previous?) =>
  toStoreRecord(
    store(...hosts),
    { identity: 'old', voters: hosts.map((n) => ({ ...voter(n), isConfigured: configured.includes(n) })) },
    { previous, former: undefined },
  );

describe('a voter needs a consent before a recovery goes without it', () => {
  const listNames = (members, lists, record?) =>
    listUnlistedVoters({ metaStore: { kind: 'etcd', members }, record }, lists).map(({ name }) => name);

  test('if any survivor or the last backup names it', () => {
    const lists = [[1, 2, 3].map(voter), [1, 2, 3, 4].map(voter)];
    const record = recordOf([1, 2, 3, 5], [1, 2, 3]);
    expect(listNames([1, 2, 3].map(member), lists, record)).toEqual(['member.m4', 'member.m5']);
  });

  test('unless the operator has removed it from the configuration, even if a backup has run since', () => {
    const record = recordOf([1, 2, 3], [1], recordOf([1, 2, 3]));
    expect(listNames([1, 4, 5].map(member), [[1, 2, 3].map(voter)], record)).toEqual([]);
    expect(listNames([1, 4, 5].map(member), [[1, 2, 3].map(voter)])).toEqual(['member.m2', 'member.m3']);
  });

  test('if it has moved under its old name, and the configuration has not followed', () => {
    const moved = { ...voter(4), name: 'member.m3' };
    const record = recordOf([1, 2, 3]);
    const voters = [...record.voters.slice(0, 2), { ...moved, wasConfigured: false }];
    const expected = [expect.stringMatching(/^member\.m3@h4/)];
    expect(listNames([1, 2, 3].map(member), [], { ...record, voters })).toEqual(expected);
    expect(listNames([1, 2, 3].map(member), [[voter(1), voter(2), moved]], record)).toEqual(expected);
    const followed = [member(1), member(2), { ...member(4), name: 'm3' }];
    expect(listNames(followed, [[1, 2, 3].map(voter)], record)).toEqual([]);
  });

  test('unless it has only another name or another address there, or is the survivor itself', () => {
    const members = [{ ...member(1), name: 'first' }, { ...member(9), name: 'm2' }, member(3)];
    expect(listNames(members, [[1, 2, 3].map(voter), [voter(7)]])).toEqual([]);
  });

  test('and a ZooKeeper server with another name is recognized only if a backup has seen it there', () => {
    const toVoters = (...hosts) => hosts.map((address, at) => ({ name: `server.${at + 1}`, address }));
    const members = [1, 2].map((myid) => ({ name: `zk${myid}`, address: `alias${myid}:2181`, myid }));
    const metaStore = { kind: 'zookeeper', url: 'zk://alias1:2181,alias2:2181/p', members };
    const record = {
      kind: 'zookeeper',
      voters: toVoters('h1', 'h2').map((one) => ({ ...one, wasConfigured: true })),
    };
    const list = (record, ...hosts) =>
      listUnlistedVoters({ metaStore, record }, [toVoters(...hosts)]).map(({ name }) => name);
    expect(list(record, 'h1', 'h2')).toEqual([]);
    expect(list(record, 'h1', 'h2', 'h3')).toEqual(['server.3']);
    expect(list(record, 'h1', 'moved')).toEqual(['server.2']);
    expect(list(undefined, 'h1', 'h2')).toEqual(['server.1', 'server.2']);
  });
});

describe('a voter that etcd no longer lists', () => {
  const metaStore = { kind: 'etcd', members: [1, 2, 3].map(member) };
  /** Each round lists the member ids. The last digit of an id is the host. */
  function listAfter(rounds: number[][], terms = rounds.map((_, at) => at)): string[] {
    let record: StoreRecord | undefined;
    for (const [at, ids] of rounds.entries()) {
      const voters = ids.map((id) => ({ ...voter(id % 10), id: String(id), isConfigured: id % 10 <= 3 }));
      const lacksMembers = voters.filter(({ isConfigured }) => isConfigured).length < 3;
      const list = { identity: 'old', term: String(terms[at]), voters, lacksMembers };
      record = toStoreRecord(store(1, 2, 3), list, { previous: record, former: undefined, now: 0 });
    }
    return listUnlistedVoters({ metaStore, record }, []).map(({ name }) => name);
  }

  test.each([
    ['one member is left', [[1, 2, 4], [1], [1]]],
    ['the operator has begun to add members', [[1, 2, 4], [1], [1, 12]]],
    [
      'no backup has seen the single member',
      [
        [1, 2, 4],
        [1, 12],
      ],
    ],
  ])('stays in the record after a forced restart: %s', (_, rounds) => {
    expect(listAfter(rounds)).toEqual(['member.m4']);
  });

  test('is named in the comparison while etcd lacks a configured member', () => {
    const voters = [{ ...voter(1), isConfigured: true }];
    const list = { identity: 'old', voters, unconfigured: [], unlocated: [], lacksMembers: true };
    const record = recordOf([1, 2, 4], [1, 2]);
    expect(compareMembers(metaStore, list, record)).toEqual([
      { subject: 'members', message: expect.stringMatching(/^etcd also had m4 \(http:..h4:2380\), which/) },
    ]);
    expect(compareMembers(metaStore, { ...list, lacksMembers: false }, record)).toEqual([]);
  });

  test('leaves the record after an ordinary removal, or once the cluster is complete again', () => {
    expect(
      listAfter([
        [1, 2, 4],
        [1, 2],
      ]),
    ).toEqual([]);
    expect(listAfter([[1, 4], [1]], [2, 2])).toEqual([]);
    expect(listAfter([[1, 2, 4], [1], [1, 12, 13]])).toEqual([]);
  });
});

describe('the proposed members', () => {
  function propose(metaStore, members) {
    const [{ message }] = compareMembers(metaStore, {
      settings: { members },
      unconfigured: ['x'],
      unlocated: [],
    });
    return { message, ...parse(/`(members: [^`]+)`/.exec(message)[1]) };
  }

  test('keep the settings of the known ones, and the message names those that a new one needs', () => {
    const first = { ...member(1), name: 'first', dataDir: '/d', location: 'eu/a' };
    const replaced = { ...member(2), host: 'old-host' };
    const replacement = { ...member(4), name: 'm2' };
    expect(propose({ kind: 'etcd', members: [first, replaced] }, [member(1), replacement])).toEqual({
      members: [first, replacement],
      message: expect.stringContaining('Also set `dataDir`, `location` and `host` for m2,'),
    });
  });

  test('keep a ZooKeeper server that could not be identified, and have unique names', () => {
    const members = [
      { name: 'zk3', address: 'a:1', configFile: '/a.cfg' },
      { name: 'down', address: 'b:1', configFile: '/b.cfg' },
    ];
    const found = [
      { name: 'zk1', address: 'a:1', myid: 1 },
      { name: 'zk3', address: 'c:1', myid: 3 },
    ];
    expect(propose({ kind: 'zookeeper', members }, found).members).toEqual([
      { ...members[0], myid: 1 },
      { ...found[1], name: 'zk3-new' },
      members[1],
    ]);
  });
});

describe('the store of the last backup', () => {
  const record = recordOf([1, 2, 3]);
  const findHosts = (identity, hosts, from = record, now = 0) =>
    findFormerStore(from, { ...store(...hosts), identity }, now)?.addresses.map(
      (url) => new URL(url).hostname,
    );

  test.each([
    ['its members have moved', 'old', [4, 5, 6], undefined],
    ['it is down, and the configuration lacks a member', undefined, [1, 2], undefined],
    ['a recovery has replaced it at the same addresses', 'new', [1, 2, 3], undefined],
    ['a recovery has left out one of its members', 'new', [1, 2], ['h3']],
    ['the configuration names another one', 'new', [4], ['h1', 'h2', 'h3']],
    ['the configuration names another one that is down', undefined, [4], ['h1', 'h2', 'h3']],
  ])('is a former store only where it may still serve: %s', (_, identity, hosts, expected) => {
    expect(findHosts(identity, hosts)).toEqual(expected);
  });

  test('is remembered for a week after a backup of its successor', () => {
    const later = { ...record, ...store(4), identity: 'new', former: { ...store(1), until: 0 } };
    expect(findHosts('new', [4], later, 6 * DAY_MS)).toEqual(['h1']);
    expect(findHosts('new', [4], later, 8 * DAY_MS)).toBeUndefined();
  });
});
