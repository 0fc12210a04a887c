import { describe, expect, it } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { assessText } from '../../../src/commands/assess/text.ts';
import type { Durability } from '../../../src/core/durability.ts';
import { PortError } from '../../../src/core/errors.ts';
import { serverId } from '../../../src/core/ids.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { followAdvice, openFindings } from '../../support/followAdvice.ts';
import type { MemoryLogServer } from '../../support/memory/logServer.ts';
import { operationsOn } from '../../support/recovery.ts';
import { SeededRandom } from '../../support/seededRandom.ts';

const SIX = ['s1', 's2', 's3', 's4', 's5', 's6'].map(serverId);
const ALL = { kind: 'all' } as const;
const MAJORITY = { kind: 'majority' } as const;
const LAYOUTS = [
  { servers: SIX.slice(0, 3) },
  { kind: 'striped', stripes: 2, servers: SIX.slice(0, 3) },
  { kind: 'striped', stripes: 2, separateNodesets: true, servers: SIX },
] as const;

async function append(cluster: TestCluster, ...entries: string[]): Promise<void> {
  expect(await cluster.client().append(payloads(...entries))).toMatchObject({ outcome: 'acknowledged' });
  await cluster.clock.sleep(2_000);
}

/** A log of four entries. One member that is not the sequencer is put back to when it had two. */
async function withOlderDisk(durability: Durability, meanwhile = async (_: TestCluster) => {}) {
  const cluster = await TestCluster.start({ durability });
  const sequencer = await cluster.sequencer();
  const [short, other] = (await cluster.members()).filter((one) => one !== sequencer);
  if (short === undefined || other === undefined) throw new Error('the nodeset is too small');
  await append(cluster, 'a', 'b');
  const putBack = short.takeCopy();
  await append(cluster, 'c', 'd');
  await meanwhile(cluster);
  putBack();
  return { cluster, ops: operationsOn(cluster), sequencer, short, other };
}

describe('a member of the last loglet that was put back from an older disk', () => {
  it.each([
    [ALL, 'critical'],
    [MAJORITY, 'warning'],
  ])('is reported by assess and verify under %j', async (durability, severity) => {
    const { ops, short } = await withOlderDisk(durability);
    const finding = {
      code: 'COPY_SHORT',
      severity,
      servers: [short.serverId],
      message: expect.stringContaining('lacks the acknowledged entries 2 to 4'),
    };
    const assessment = await assess(ops);
    expect(assessment.findings[0]).toMatchObject(finding);
    expect(assessText(assessment)).toMatch(new RegExp(`WARN +active, .*short on ${short.serverId}`));
    expect(`${assessment.next?.command}`).toBe('vlog-dr verify --apply');
    expect(await verify(ops)).toMatchObject({ verdict: 'risk', problems: [finding] });
  });

  it('can carry the log alone after the advised command', async () => {
    const { cluster, ops, sequencer, short, other } = await withOlderDisk(ALL);
    expect(await verify(ops, { release: true })).toMatchObject({
      verdict: 'ok',
      completed: [{ logId: LOG, server: short.serverId, from: 2n, to: 4n }],
    });
    expect(await openFindings(ops)).toEqual([]);
    sequencer.kill();
    other.kill();
    await cluster.client().reconfigure();
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c', 'd']);
  });

  it('is completed before the reconfiguration that a lost sequencer needs', async () => {
    const { cluster, ops, sequencer } = await withOlderDisk(ALL);
    sequencer.restart();
    expect(await followAdvice(ops)).toEqual(['verify', 'reconfigure']);
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c', 'd']);
  });

  it('also gets the acknowledged entries that no member knows to be acknowledged', async () => {
    const { cluster, ops } = await withOlderDisk(ALL, async (cluster) => {
      await cluster.client().append(payloads('e'));
      (await cluster.sequencer()).restart();
    });
    await followAdvice(ops);
    expect(await texts(cluster.client())).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  it('must be stopped if the others have trimmed what it lacks, and that advice works', async () => {
    const { cluster, ops, short } = await withOlderDisk(ALL, async (cluster) => {
      await cluster.client().trim(3n);
    });
    const { findings, next } = await assess(ops);
    expect(findings[0]?.message).toContain(`Stop ${short.serverId} and keep its disk`);
    expect(next).toBeNull();
    short.kill();
    await cluster.client().reconfigure();
    short.restart();
    await followAdvice(ops);
    expect(await texts(cluster.client())).toEqual(['d']);
  });

  it('is still reported if the entries cannot be added', async () => {
    const { cluster } = await withOlderDisk(ALL);
    const denied = new PortError('denied', { subject: 'store', message: 'the role is too weak' });
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => (name === 'store' ? Promise.reject(denied) : call())),
    );
    const result = await verify(operationsOn(cluster, { logServers }), { release: true });
    expect(result.verdict).toBe('risk');
    expect(result.completed).toBeUndefined();
    expect(cluster.warnings).toEqual([expect.stringContaining('was not completed')]);
  });
});

it.each([ALL, MAJORITY])(
  'reports no short copy while a slow member takes appends under %j',
  async (policy) => {
    const cluster = await TestCluster.start({ durability: policy });
    const sequencer = await cluster.sequencer();
    const slow = (await cluster.members()).find((one) => one !== sequencer);
    const delayed = (server: MemoryLogServer, ms: number, calls: readonly string[]) =>
      around(server, (name, call) => (calls.includes(name) ? cluster.clock.sleep(ms).then(call) : call()));
    cluster.route = (_, to) => delayed(cluster.server(to), to === slow?.serverId ? 700 : 5, ['store']);
    let isWriting = true;
    const client = cluster.client();
    const writing = (async () => {
      while (isWriting) await client.append(payloads('x'));
    })();
    // The sequencer's server answers last, so the other copies always seem to be behind.
    const late = around(sequencer, (name, call) =>
      name !== 'inventory'
        ? call()
        : (async function* () {
            await cluster.clock.sleep(1_500);
            yield* sequencer.inventory();
          })(),
    );
    const ops = operationsOn(cluster, { logServers: new Map(cluster.servers).set(sequencer.serverId, late) });
    try {
      expect(await openFindings(ops)).toEqual([]);
      expect((await verify(ops)).problems).toEqual([]);
    } finally {
      isWriting = false;
      await writing;
    }
  },
);

it('finds and cures any one member that is put back to any earlier moment', async () => {
  for (let seed = 1; seed <= 24; seed += 1) {
    const random = new SeededRandom(seed);
    const cluster = await TestCluster.start({ servers: 7, durability: seed % 2 === 0 ? ALL : MAJORITY });
    const layout = LAYOUTS[seed % 3] ?? LAYOUTS[0];
    const member = cluster.server(layout.servers[random.below(layout.servers.length)] ?? '');
    const copies = [member.takeCopy()];
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) => {
        if (name === 'activate' && server === member) copies.push(member.takeCopy());
        return call();
      }),
    );
    await cluster.client({ logServers }).reconfigure(layout);
    for (const entries of [['a', 'b'], ['c'], ['d', 'e']]) {
      copies.push(member.takeCopy());
      await append(cluster, ...entries);
    }
    copies[random.below(copies.length)]?.();
    const ops = operationsOn(cluster);
    expect(await openFindings(ops), `seed ${seed}`).not.toEqual([]);
    expect((await verify(ops)).verdict, `seed ${seed}`).toBe('risk');
    await followAdvice(ops);
    expect(await openFindings(ops), `seed ${seed}`).toEqual([]);
    expect(await texts(cluster.client()), `seed ${seed}`).toEqual(['a', 'b', 'c', 'd', 'e']);
  }
});
