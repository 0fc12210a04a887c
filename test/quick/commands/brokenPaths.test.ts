import { describe, expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { assessText, nextAfterAssess } from '../../../src/commands/assess/text.ts';
import type { Durability } from '../../../src/core/durability.ts';
import { PortError, type PortFailure } from '../../../src/core/errors.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import { type Cluster, requireRegister } from '../../../src/engines/native/cluster.ts';
import { NO_ANSWERS } from '../../../src/guide/choose.ts';
import { holds } from '../../../src/guide/conditions.ts';
import { openLoglet } from '../../../src/log/loglets/kinds.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { operationsOn } from '../../support/recovery.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

const SIX = ['s1', 's2', 's3', 's4', 's5', 's6'].map(serverId);
const ALL = { kind: 'all' } as const;
const MAJORITY = { kind: 'majority' } as const;
const LAYOUTS = {
  native: { servers: SIX.slice(0, 3) },
  'shared stripes': { kind: 'striped', stripes: 2, servers: SIX.slice(0, 3) },
  'separate stripes': { kind: 'striped', stripes: 2, separateNodesets: true, servers: SIX },
} as const;

function failing(server: LogServer, error: Error, calls?: readonly string[]): LogServer {
  return around(server, (name, call) => (calls?.includes(name) === false ? call() : Promise.reject(error)));
}

const failure = (kind: PortFailure) => new PortError(kind, { subject: 'call', message: 'it failed' });

/** The faults at the address of a peer, keyed by how `assess` describes them. */
const FAULTS: Record<string, (peer: LogServer, cluster: TestCluster) => LogServer | undefined> = {
  'has no address for': () => undefined,
  'cannot reach': (peer) => failing(peer, failure('unavailable')),
  'is denied access to': (peer) => failing(peer, failure('denied'), ['store']),
  'gets no reply from': (peer) => around(peer, () => new Promise(() => {})),
  'reaches a different server in place of': (_, cluster) => cluster.server('s7'),
};

async function start(durability: Durability, layout: keyof typeof LAYOUTS = 'native') {
  const cluster = await TestCluster.start({ servers: 7, durability });
  await cluster.client().reconfigure(LAYOUTS[layout]);
  await cluster.client().append(payloads('a', 'b'));
  await cluster.clock.sleep(2_000);
  const sequencer = (await cluster.sequencer()).serverId;
  const others = (await cluster.members()).map((one) => one.serverId).filter((id) => id !== sequencer);
  return { cluster, ops: operationsOn(cluster), sequencer, others };
}

function breakPaths(cluster: TestCluster, isBroken: (from: string, to: string) => boolean, fault: string) {
  cluster.route = (from, to) =>
    isBroken(from, to) ? FAULTS[fault]?.(cluster.server(to), cluster) : cluster.server(to);
}

function withFailingCalls(cluster: TestCluster, error: Error, calls: readonly string[]): Cluster {
  const logServers = seenThrough(cluster.servers, (server) => failing(server, error, calls));
  return operationsOn(cluster, { logServers });
}

describe('a sequencer that cannot reach its members', () => {
  it.each(Object.keys(FAULTS))('takes no appends if it %s one that every append needs', async (fault) => {
    const { cluster, ops, sequencer, others } = await start(ALL);
    breakPaths(cluster, (_, to) => to === others[0], fault);
    const assessment = await assess(ops);
    expect(assessment).toMatchObject({ verdict: 'attention', next: null, logs: [{ writable: false }] });
    expect(assessment.findings[0]).toMatchObject({
      code: 'SEQUENCER_CUT_OFF',
      severity: 'critical',
      servers: [others[0]],
      message: expect.stringContaining(`${sequencer} ${fault} ${others[0]}`),
    });
    expect(nextAfterAssess(assessment)).toContain('connections between the servers');
    breakPaths(cluster, () => false, fault);
    expect(await assess(ops)).toMatchObject({ verdict: 'ok', logs: [{ writable: true }] });
  });

  it('takes appends, with a warning, if it reaches a commit quorum', async () => {
    const { cluster, ops, others } = await start(MAJORITY);
    breakPaths(cluster, (_, to) => to === others[0], 'cannot reach');
    const { logs, findings } = await assess(ops);
    expect(logs).toMatchObject([{ writable: true }]);
    expect(findings[0]).toMatchObject({ severity: 'warning', servers: [others[0]], next: null });
  });

  it('is one finding and one request per server, however many logs it stops', async () => {
    const { cluster } = await start(ALL);
    for (let n = 2; n <= 20; n += 1)
      await cluster.client({ logId: logId(String(n)) }).create({ clusterId: CLUSTER_ID });
    breakPaths(cluster, () => true, 'has no address for');
    const asked: string[] = [];
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => {
        if (name === 'probePeers') asked.push(server.serverId);
        return call();
      }),
    );
    const { findings } = await assess(operationsOn(cluster, { logServers }));
    expect(findings.filter(({ severity }) => severity !== 'info')).toMatchObject([
      { message: expect.stringContaining('Logs 1–20 take no appends') },
    ]);
    expect(asked).toEqual([...new Set(asked)]);
  });
});

describe('a server that cannot probe its peers', () => {
  it('leaves appends unknown if it does not answer', async () => {
    const { cluster } = await start(ALL);
    const assessment = await assess(withFailingCalls(cluster, failure('unavailable'), ['probePeers']));
    expect(assessment).toMatchObject({ verdict: 'attention', logs: [{ taking: 'not examined' }] });
    expect(assessment.findings.map(({ code }) => code)).toContain('LOG_NOT_EXAMINED');
    expect(holds({ writable: true }, { assessment, ...NO_ANSWERS })).toBe(false);
    expect(assessText(assessment)).not.toMatch(/takes (no )?appends/);
  });
});

it.each(Object.keys(LAYOUTS) as (keyof typeof LAYOUTS)[])(
  'says that a log takes appends exactly if an append succeeds, with random broken paths: %s',
  async (layout) => {
    const outcomes = new Set<boolean>();
    for (let seed = 1; seed <= 20; seed += 1) {
      const random = new SeededRandom(seed);
      const { cluster, ops } = await start(seed % 3 === 0 ? ALL : MAJORITY, layout);
      const pairs = SIX.flatMap((from) => SIX.map((to) => `${from} ${to}`));
      const broken = pairs.filter(() => random.below(3) === 0);
      const fault = ['cannot reach', 'is denied access to'][random.below(2)] ?? '';
      breakPaths(cluster, (from, to) => broken.includes(`${from} ${to}`), fault);
      const { logs } = await assess(ops);
      const last = lastSegment(await requireRegister(ops, LOG));
      const appended = await openLoglet(last, cluster.servers).append(payloads('c', 'd'));
      const isAcknowledged = appended.outcome === 'acknowledged';
      expect(logs[0]?.writable, `seed ${seed}`).toBe(isAcknowledged);
      outcomes.add(isAcknowledged);
      for (const server of cluster.servers.values()) server.kill();
    }
    expect(outcomes.size).toBe(2);
  },
);
