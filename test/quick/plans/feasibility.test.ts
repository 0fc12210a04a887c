import { beforeEach, describe, expect, it } from 'vitest';
import { Options } from '../../../src/cli/options.ts';
import { rebuildMetastoreCommand } from '../../../src/commands/rebuild-metastore/command.ts';
import { reconfigureCommand } from '../../../src/commands/reconfigure/command.ts';
import { assertLastLost } from '../../../src/commands/restore/native/log/plan.ts';
import { retireCommand } from '../../../src/commands/retire/command.ts';
import { sealCommand } from '../../../src/commands/seal/command.ts';
import { openPlanTarget } from '../../../src/commands/shared/planTarget.ts';
import { nextCommand } from '../../../src/core/commandLine.ts';
import { PortError } from '../../../src/core/errors.ts';
import { clusterId, serverId } from '../../../src/core/ids.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { assertNotAlive, checkPromptly } from '../../../src/engines/native/observe/liveness.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster } from '../../support/cluster.ts';
import { around, failingWith } from '../../support/faults.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { operationsOn } from '../../support/recovery.ts';

const UNREACHABLE = new PortError('unavailable', { subject: 'call', message: 'it failed' });
let cluster: TestCluster;

beforeEach(async () => {
  const durability = { kind: 'majority' } as const;
  const nextRules = [{ durability, minNodesetSize: 3, minZones: 0 }];
  cluster = await TestCluster.empty({ durability, nextRules });
  await cluster.client().create({ clusterId: CLUSTER_ID, servers: ['s1', 's2', 's3'].map(serverId) });
  await cluster.client().append(payloads('one'));
});

/** Only this machine cannot reach the servers. */
function cutOffFrom(...ids: string[]): Cluster {
  const logServers = seenThrough(cluster.servers, (server) =>
    ids.includes(server.serverId) ? failingWith(server, UNREACHABLE) : server,
  );
  return operationsOn(cluster, { logServers });
}

/** Runs a command, and returns what it has printed. */
async function run(ops: Cluster, command, args: string[], values = {}) {
  const config = {
    cluster: { id: CLUSTER_ID, name: ops.name },
    metaStore: { kind: 'file', dir: '/metastore' },
    timeouts: { requestMs: 5_000 },
  };
  const connection = { engine: 'native', config, cluster: ops };
  let shown: object = {};
  const app = {
    ...ops,
    flags: {},
    typed: { command: nextCommand('seal'), cluster: [], playbooks: [] },
    absolute: (path: string) => path,
    connect: async () => connection,
    connectAny: async () => connection,
    planTarget: () => openPlanTarget({} as never, connection as never, {} as never),
    out: {
      result: (document, text, next) => {
        shown = { document, text: text(), next: String(next) };
      },
    },
  };
  const exit = await command(app, args, new Options(values));
  return { exit, ...shown } as { exit: number; document; text: string; next: string };
}

async function expectRefused(shown: ReturnType<typeof run>, code: string): Promise<void> {
  const { exit, document, text, next } = await shown;
  expect(document).toMatchObject({ applied: false, refusal: { code } });
  expect(document.decision ?? 'refuse').toBe('refuse');
  expect(text).toMatch(new RegExp(`^Plan .*${code}`, 's'));
  expect(next).not.toContain('--apply');
  expect(exit).toBe(3);
}

describe.each([
  ['seal', sealCommand, [LOG], { acceptLoss: [LOG] }],
  ['retire', retireCommand, ['s3'], { destroyed: true }],
  ['rebuild-metastore', rebuildMetastoreCommand, [], { acceptLoss: [LOG], acceptUnproven: [LOG] }],
])('a plan of %s that gives up servers', (name, command, args, consents) => {
  const lost = name === 'retire' ? ['s3'] : ['s2', 's3'];
  const open = () => ({
    ...cutOffFrom(...lost),
    ...(name === 'rebuild-metastore' && { metaStore: new MemoryMetaStore() }),
  });
  beforeEach(async () => {
    if (name === 'retire') await cluster.client().reconfigure({ exclude: [serverId('s3')] });
  });

  it('is refused while other servers reach them, with or without its consents', async () => {
    await expectRefused(run(open(), command, args), 'E_SERVER_ALIVE');
    await expectRefused(run(open(), command, args, consents), 'E_SERVER_ALIVE');
  });

  it('is refused before the confirmation', async () => {
    await expect(run(open(), command, args, { ...consents, apply: true })).rejects.toMatchObject({
      code: 'E_SERVER_ALIVE',
    });
  });

  it('is proposed once they have stopped', async () => {
    for (const id of lost) cluster.server(id).kill();
    const { document, next } = await run(open(), command, args, consents);
    expect(document.refusal).toBeUndefined();
    expect(next).toContain('--apply');
  });
});

it('refuses to restore the last loglet of a log while other servers reach its members', async () => {
  const plan = { logId: LOG, segments: [{ place: 'last' }] } as never;
  await expect(assertLastLost(cutOffFrom('s2', 's3'), plan)).rejects.toMatchObject({
    code: 'E_SERVER_ALIVE',
  });
});

it('refuses a plan while a configured address belongs to another cluster', async () => {
  const other = await TestCluster.empty({ clusterId: clusterId('00000000-0000-4000-8000-0000000000c2') });
  const logServers = new Map(cluster.servers).set(serverId('s5'), other.server('s5'));
  await expectRefused(
    run(operationsOn(cluster, { logServers }), reconfigureCommand, [LOG]),
    'E_WRONG_CLUSTER',
  );
});

it('refuses a rebuild into a MetaStore that is unreachable', async () => {
  const metaStore = failingWith(cluster.metaStore, UNREACHABLE);
  await expectRefused(
    run(operationsOn(cluster, { metaStore }), rebuildMetastoreCommand, []),
    'E_METASTORE_UNAVAILABLE',
  );
});

describe("a plan's check", () => {
  async function checkWithSlow(id: string): Promise<number> {
    const { nodeset } = (await cluster.client().chain()).segments[0];
    const logServers = seenThrough(cluster.servers, (server) =>
      around(server, (name, call) =>
        server.serverId === id && name === 'status' ? cluster.clock.sleep(10_000).then(call) : call(),
      ),
    );
    const began = cluster.clock.now();
    await checkPromptly(operationsOn(cluster, { logServers }), (ops) => assertNotAlive(ops, nodeset));
    return cluster.clock.now() - began;
  }

  it('does not wait for the timeout of a lost server', async () => {
    cluster.server('s3').kill();
    expect(await checkWithSlow('s3')).toBeLessThan(3_000);
  });

  it('does not take a slow server for one that only others reach', async () => {
    await expect(checkWithSlow('s3')).resolves.toBeGreaterThanOrEqual(10_000);
  });
});
