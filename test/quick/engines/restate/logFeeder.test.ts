import { expect, test } from 'vitest';
import { attempt, isPortError, PortError } from '../../../../src/core/errors.ts';
import { toFedLoglet } from '../../../../src/core/restate/standby/standby.ts';
import { encodeChains } from '../../../../src/engines/restate/format/encode.ts';
import { LogFeeder } from '../../../../src/engines/restate/standby/logFeeder.ts';
import { realClock } from '../../../support/realClock.ts';
import { node, REPLICATION, segment } from '../../../support/restate/evidence.ts';
import { sampleRecords } from '../../../support/restateRecords.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';

const IDS = [1, 2, 3];
const LOGLET = toFedLoglet(segment(0, 0, 1n));

async function* read({ from, to }) {
  yield sampleRecords(0, from, to);
}

/**
 * Log-servers with Restate's rules for a store. `fails` is asked before a write and again before its reply.
 */
function setUp(chain, fails = () => false) {
  const servers = IDS.map(() => ({
    localTail: 1n,
    knownGlobalTail: 1n,
    trimPoint: 0n,
    sealed: false,
    held: new Set(),
  }));
  const expectOnQuorum = (end: bigint) => {
    const thin = sampleRecords(0, 1n, end).filter(
      ({ lsn }) => servers.filter(({ held }) => held.has(lsn)).length < 2,
    );
    expect(thin).toEqual([]);
  };
  const storeArchived = async (address, _, { firstOffset, records }) => {
    const server = servers[address - 1];
    const failure = new PortError('unavailable', { subject: 'store', message: 'refused' });
    expectOnQuorum(firstOffset);
    expect(records[0].lsn).toBe(firstOffset);
    if (fails() || firstOffset < server.localTail) throw failure;
    for (const { lsn } of records) server.held.add(lsn);
    Object.assign(server, { knownGlobalTail: firstOffset, localTail: firstOffset + BigInt(records.length) });
    if (fails()) throw failure;
  };
  const bytes = encodeChains({ version: 1, logs: new Map([[0, chain]]), defaultReplication: REPLICATION });
  const cluster = {
    registers: { get: async () => ({ version: 1, bytes }) },
    copies: async (address) => [{ ...servers[address - 1] }],
    records: { feed: storeArchived },
  };
  const feeder = new LogFeeder({ cluster, clock: realClock }, 0);
  const feed = (end: bigint, down = 0) => {
    const reachable = new Map(IDS.filter((id) => id !== down).map((id) => [id, String(id)]));
    return feeder.feed({ reachable, nodes: { nodes: IDS.map((id) => node(id)) } }, end, read);
  };
  return { servers, feed, expectOnQuorum };
}

test.each([1, 2, 3, 4, 5])(
  'never declares a record committed before it is on a write quorum (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    let percent = 20;
    const { feed, servers, expectOnQuorum } = setUp([LOGLET], () => random.below(100) < percent);
    for (let end = 2n; end < 150n; end += BigInt(random.below(4))) {
      // A log-server that is killed forgets the global tail.
      servers[random.below(3)].knownGlobalTail = 1n;
      if (!isPortError(await attempt(() => feed(end, random.below(5))))) expectOnQuorum(end);
    }
    percent = 0;
    await feed(150n);
    expectOnQuorum(150n);
  },
);

test('a follower that wakes up after a promotion changes nothing', async () => {
  const sealed = setUp([LOGLET, { kind: 'sealed', index: 1, base: 5n, permanent: false }]);
  await sealed.feed(5n);
  const extended = setUp([LOGLET, segment(0, 1, 5n)]);
  await expect(extended.feed(9n)).rejects.toMatchObject({ code: 'E_STANDBY' });
  expect([...sealed.servers, ...extended.servers].flatMap(({ held }) => [...held])).toEqual([]);
});
