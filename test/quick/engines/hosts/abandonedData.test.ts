import { describe, expect, test } from 'vitest';
import { assertNotAbandoned } from '../../../../src/engines/metastore/abandonedData.ts';
import { decodeClusterId, encodeJoiningLog } from '../../../../src/engines/metastore/etcd/identity.ts';
import { toStoreRecord } from '../../../../src/engines/metastore/memberList/compare.ts';

const member = { name: 'm1', clientUrl: 'http://m1:2379', peerUrl: 'http://m1:2380' };

/** Each backup gives the cluster id, and the revision of m1 if it has answered. */
function record(...backups: [string, string?][]) {
  return backups.reduce(
    (previous, [identity, revision]) =>
      toStoreRecord(
        { kind: 'etcd', addresses: [] },
        { identity, voters: [], revisions: revision ? { [member.clientUrl]: revision } : {} },
        { previous, former: undefined, now: 1_000 },
      ),
    undefined,
  );
}

describe('the directory of a stopped member, with revision 50 of cluster A,', () => {
  const check = (backups: [string, string?][], host: object = { assumed: { clusterId: 'A' } }) =>
    assertNotAbandoned([{ member, host, revision: '50' }], record(...backups));

  test.each([
    [
      'has served a later cluster',
      [
        ['A', '50'],
        ['B', '9'],
        ['C', '9'],
      ],
      'an earlier cluster',
    ],
    ['has reported a later revision', [['A', '51']], 'had reached 51'],
    ['has reported a later revision before it stopped', [['A', '51'], ['A']], 'had reached 51'],
  ])('is refused if the member %s', (_, backups, message) => {
    expect(() => check(backups)).toThrow(message);
  });

  test.each([
    ['there is no backup', []],
    ['the member has been down since that revision', [['A', '50'], ['A']]],
    ['a recovery has created that cluster since the last backup', [['B', '99']]],
    ['a recovery has left the member out', [['A', '50'], ['B']]],
    [
      'the site has returned to that cluster',
      [
        ['A', '40'],
        ['B', '99'],
        ['A', '45'],
      ],
    ],
  ])('is accepted if %s', (_, backups) => {
    expect(() => check(backups)).not.toThrow();
  });

  test('is judged by the time of its last write if no backup has seen that cluster', () => {
    const checkAt = (writtenAt: number) => () =>
      check([['B', '9']], { assumed: { clusterId: 'A', writtenAt } });
    expect(checkAt(999)).toThrow('an earlier cluster');
    expect(checkAt(1_001)).not.toThrow();
  });

  test("is accepted if the member's own settings name it", () => {
    expect(() => check([['A', '51']], {})).not.toThrow();
  });
});

test('the cluster id is read only from a complete start of a write-ahead log', () => {
  const log = encodeJoiningLog('7', '17496068417293240249');
  expect([log, log.subarray(0, 40), Buffer.alloc(128), Buffer.alloc(0)].map(decodeClusterId)).toEqual([
    '17496068417293240249',
    undefined,
    undefined,
    undefined,
  ]);
});
