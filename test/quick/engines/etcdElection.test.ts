import { describe, expect, test } from 'vitest';
import { EtcdAdmin } from '../../../src/engines/metastore/etcd/etcdAdmin.ts';
import type { Gateway } from '../../../src/engines/metastore/etcd/options.ts';
import { mayServeElsewhere } from '../../../src/engines/metastore/newCluster/plan.ts';

const MEMBERS = [1, 2, 3].map((place) => ({
  name: `m${place}`,
  clientUrl: `http://m${place}:2379`,
  peerUrl: `http://m${place}:2380`,
}));
const header = { cluster_id: '1', member_id: '1', revision: '5' };
const members = MEMBERS.map(({ name, peerUrl }) => ({ ID: name, name, peerURLs: [peerUrl] }));

/** An etcd cluster whose reachable members have a leader after `leaderAfter` sleeps on the clock. */
function etcdOf(answering: readonly string[], leaderAfter: number) {
  let time = 0;
  let naps = 0;
  const sleep = async (ms: number) => {
    time += ms;
    naps += 1;
  };
  const openGateway = (endpoint: string): Gateway => ({
    ask: async (_, call) => {
      if (!answering.some((name) => endpoint.includes(name))) throw new Error('connection refused');
      const leader = naps >= leaderAfter ? '1' : '0';
      return call.reply.parse({ header, version: '3.5.0', leader, members, count: '0' });
    },
    close: async () => {},
  });
  const options = { members: MEMBERS, prefix: '/x', credentials: {}, workDir: '/x', openGateway };
  const clock = { now: () => time, sleep };
  const admin = new EtcdAdmin({ ...options, clock, reporter: {} } as never, {} as never, 'etcd');
  return { naps: () => naps, states: async () => (await admin.observe()).map(({ state }) => state) };
}

describe('members that answer without a leader', () => {
  test('are given time to hold an election while they are a majority', async () => {
    const etcd = etcdOf(['m1', 'm2'], 3);
    expect(await etcd.states()).toEqual(['serves', 'serves', 'silent']);
    expect(etcd.naps()).toBe(3);
  });

  test('are not waited for if they are a minority, and only for a limited time if they are a majority', async () => {
    const alone = etcdOf(['m1'], 1);
    expect(await alone.states()).toEqual(['alone', 'silent', 'silent']);
    expect(alone.naps()).toBe(0);
    const split = etcdOf(['m1', 'm2', 'm3'], Number.POSITIVE_INFINITY);
    expect(await split.states()).toEqual(['alone', 'alone', 'alone']);
  });

  test('may serve again if they are a majority, and so may unreachable members', () => {
    const looks = (...states: readonly ('alone' | 'silent')[]) =>
      states.map((state, index) => ({ name: `m${index + 1}`, state, old: false }) as never);
    const names = (...states: readonly ('alone' | 'silent')[]) =>
      mayServeElsewhere({ members: looks(...states), start: 'survivor' }).map(({ name }) => name);
    expect(names('alone', 'alone', 'silent')).toEqual(['m1', 'm2']);
    expect(names('alone', 'silent', 'silent')).toEqual(['m2', 'm3']);
    expect(mayServeElsewhere({ members: looks('alone', 'alone', 'silent'), start: 'running' })).toEqual([]);
  });
});

describe("a majority is counted from etcd's own member list", () => {
  const peerUrl = (number: number): string => `http://m${number}:2380`;

  /** m1 answers without a leader and lists `voters` members. The other configured members are unreachable. */
  function mayServe(configured: number, voters: number, ended: readonly number[] = []): string[] {
    const peers = Array.from({ length: voters }, (_, index) => peerUrl(index + 1));
    const planned = Array.from({ length: configured }, (_, index) => ({
      name: `m${index + 1}`,
      clientUrl: `http://m${index + 1}:2379`,
      peerUrl: peerUrl(index + 1),
      old: false,
      ...(index === 0 ? { state: 'alone' as const, peers } : { state: 'silent' as const }),
      ...(ended.includes(index + 1) && { ended: true as const }),
    }));
    return mayServeElsewhere({ members: planned, start: 'survivor' }).map(({ name }) => name);
  }

  test('when the configuration names members that were removed', () => {
    expect(mayServe(5, 3, [4, 5])).toEqual(['m2', 'm3']);
  });

  test.each([
    [
      ['alone', 'silent', 'silent', 'alone'],
      ['m2', 'm3', 'm5'],
    ],
    [
      ['alone', 'alone', 'silent'],
      ['m1', 'm2'],
    ],
  ] as const)('and from the voters that other evidence names: %j', (states, expected) => {
    const peers = states.map((_, index) => peerUrl(index + 1));
    const members = states.map((state, index) => ({
      name: `m${index + 1}`,
      peerUrl: peers[index],
      state,
      peers,
    }));
    const otherVoters = [{ name: 'member.m5', address: peerUrl(5) }];
    const living = mayServeElsewhere({ members, otherVoters, start: 'survivor' } as never);
    expect(living.map(({ name }) => name)).toEqual(expected);
  });

  test('when etcd has members that the configuration lacks', () => {
    expect(mayServe(3, 5, [2])).toEqual(['m3', peerUrl(4), peerUrl(5)]);
  });
});
