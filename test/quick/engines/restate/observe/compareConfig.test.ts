import { describe, expect, test } from 'vitest';
import { nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import { rebuildRegisters } from '../../../../../src/commands/rebuild-metastore/restate/command.ts';
import { observeForRebuild } from '../../../../../src/commands/rebuild-metastore/restate/observe.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import type { RegisterSet } from '../../../../../src/core/registerSet.ts';
import type { NodeEvidence, NodeSettings } from '../../../../../src/core/restate/evidence.ts';
import { CHAINS, NODES, type NodesConfiguration, SCHEMA } from '../../../../../src/core/restate/values.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { examineRestate } from '../../../../../src/engines/doctor/restate.ts';
import { saveSet, takeSet } from '../../../../../src/engines/restate/backup/registerSets.ts';
import type { RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import { SetFollower } from '../../../../../src/engines/restate/follow/setFollower.ts';
import { encodeNodes } from '../../../../../src/engines/restate/format/encode.ts';
import { awaitNodesJoined } from '../../../../../src/engines/restate/nodes/nodeControl.ts';
import { compareRestate } from '../../../../../src/engines/restate/observe/compareConfig.ts';
import { findStoreInUse } from '../../../../../src/engines/restate/observe/locateStore.ts';
import { observeEnd } from '../../../../../src/engines/restate/observe/logEnd.ts';
import { observeRestate } from '../../../../../src/engines/restate/observe/observe.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { silentReporter } from '../../../../../src/system/ports.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { realClock } from '../../../../support/realClock.ts';
import { FINGERPRINT, node } from '../../../../support/restate/evidence.ts';
import { exists, registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const STANDING = { held: { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] }, tail: 10n };
const EXPECTED = { name: 'lab', fingerprint: FINGERPRINT };
const EXTRA = { useRepository: true, backups: [], dataDirs: [], stated: { nodes: [] } };
const ETCD = { kind: 'etcd', endpoints: ['https://e1:2379'] };
const LOCATIONS = [1, 2, 3].map((id) => ({ name: `n${id}`, address: `http://n${id}` }));

function contextOf(cluster: RestateCluster, { metaStore = { kind: 'builtin' }, nodes = LOCATIONS } = {}) {
  const processControl = { controlledBy: 'operator', locations: nodes };
  return { ...EXPECTED, cluster, processControl, clock: new VirtualClock(), config: { metaStore, nodes } };
}

function withNodes(changes: Partial<NodesConfiguration>): RegisterSet {
  const own = { version: 7, clusterName: 'lab', fingerprint: FINGERPRINT, features: [] };
  const nodes = { ...own, nodes: [1, 2, 3].map((id) => node(id)), ...changes };
  return new Map([...registersOfThree(), [NODES, { version: nodes.version, bytes: encodeNodes(nodes, 1n) }]]);
}

/** Running nodes that cache version 7 of their registers, beside an etcd with other contents. */
function onEtcd(stored: RegisterSet): RestateCluster {
  const { registers } = standingCluster({ ...STANDING, registers: stored });
  return { ...standingCluster(STANDING), registers: { ...registers, description: ETCD } };
}

async function withBackup(set: RegisterSet): Promise<SetBackups> {
  const backups = new SetBackups({
    repository: new MemoryRepository(),
    clock: realClock,
    writtenBy: 'a test',
  });
  await backups.write(EXPECTED, set, 'store');
  return backups;
}

/** The same nodes after a restart without a metadata store. */
async function observeWaiting(roles: readonly string[]): Promise<NodeEvidence[]> {
  return (await standingCluster({ ...STANDING, waiting: [1, 2, 3] }).observe()).map(
    ({ address, answer }) => ({
      address,
      answer: { ...answer, caches: new Map(), ident: { ...answer.ident, roles, versions: new Map() } },
    }),
  );
}

describe('the store that the nodes use', () => {
  const on = (store: string, ...etcd: string[]): NodeSettings => ({ nodeId: 1, store, etcd });
  const holding = (version: number | 'down') => async () => {
    if (version === 'down') throw new PortError('unavailable', { subject: 'etcd', message: 'no answer' });
    return version === 0 ? undefined : { version };
  };

  async function compare(metaStore, settings, { direct = 7, forwarded = 7, expected = EXPECTED } = {}) {
    const standing = { ...standingCluster(STANDING), settings: async () => settings };
    const configured = { description: { endpoints: [], ...metaStore }, get: holding(direct) };
    const search = { expected, configured, throughNodes: { get: holding(forwarded) } };
    const cluster = { ...standing, locateStore: () => findStoreInUse(standing, search) };
    const { differences, isComplete } = await compareRestate(contextOf(cluster, { metaStore }), Infinity);
    return { text: differences.map(({ message }) => message).join(' '), isComplete };
  }

  test.each([
    [{ kind: 'builtin' }, on('etcd', 'http://e2:2379'), '{kind: etcd, endpoints: ["http://e2:2379"]}'],
    [{ kind: 'builtin' }, on('object-store'), '{kind: object-store}'],
    [{ kind: 'object-store' }, on('builtin'), '{kind: builtin}'],
    [ETCD, on('builtin'), '{kind: builtin}'],
  ])('is reported with the line that replaces %j', async (metaStore, settings, line) => {
    expect((await compare(metaStore, [settings])).text).toContain(`\`metaStore: ${line}\``);
  });

  test('is the configured etcd if they share an address, whatever its scheme', async () => {
    const settings = [on('etcd', 'http://e1:2379', 'http://e2:2379')];
    expect(await compare(ETCD, settings, { direct: 3 })).toEqual({ text: '', isComplete: true });
  });

  test.each([
    ['has the same version', 7, 7, false],
    ['was written between the two reads', 8, 7, false],
    ['is empty, like that of the nodes', 0, 0, false],
    ['is down, like that of the nodes', 'down', 'down', false],
    ['is new and empty, and that of the nodes is down', 0, 'down', false],
    ['has been filled, and that of the nodes is still empty', 7, 0, false],
    ['has stayed behind', 5, 7, true],
    ['has stayed behind, and that of the nodes is lost', 5, 0, true],
    ['is down, and that of the nodes is not', 'down', 7, true],
  ])(
    'is compared by version with an etcd at other addresses that %s',
    async (_, direct, forwarded, differs) => {
      const { text } = await compare(ETCD, [on('etcd', 'http://e2:2379')], { direct, forwarded });
      expect(text.includes('endpoints: ["http://e2:2379"]')).toBe(differs);
    },
  );

  test('is reported if the nodes disagree', async () => {
    const { text } = await compare({ kind: 'builtin' }, [on('builtin'), on('etcd', 'http://e2:2379')]);
    expect(text).toContain('different metadata stores: the built-in store and the etcd at http://e2:2379');
  });

  test('is unknown if no node reports it, or only the nodes of another cluster do', async () => {
    const unknown = { text: '', isComplete: false };
    expect(await compare(ETCD, [])).toEqual(unknown);
    expect(await compare(ETCD, [on('builtin')], { expected: { name: 'lab', fingerprint: 8n } })).toEqual(
      unknown,
    );
  });

  test('does not delay a plan beyond its patience', async () => {
    const cluster = { ...standingCluster(STANDING), locateStore: () => new Promise(() => {}) };
    const comparison = await compareRestate({ ...contextOf(cluster), clock: realClock }, 1);
    expect(comparison).toEqual({ differences: [], isComplete: false, inUse: { is: 'unknown' } });
  });

  test.each([
    ['no node has its role', [node(1), node(2), node(3)], ['CONFIG_OUTDATED']],
    ['a node with its role is down', [node(1), node(2), node(3), node(4)], ['METASTORE_LOST']],
  ])(
    'is judged by the roles of waiting nodes if it is said to be built in, and %s',
    async (_, nodes, codes) => {
      const cluster = {
        ...standingCluster({ ...STANDING, store: 'lost' }),
        observe: () => observeWaiting(['log-server', 'worker']),
        observeNode: async (address: string) => ({ address, answer: { kind: 'silent', reason: 'refused' } }),
        locateStore: async () => ({ is: 'unknown' }),
      };
      const context = { ...contextOf(cluster), backups: await withBackup(withNodes({ nodes })) };
      const differences = compareRestate(context, Infinity).then((found) => found.differences);
      const { findings } = await assessRestate({ ...context, differences });
      const ofStore = findings.filter(({ message }) => /role `metadata-server`|store is lost/.test(message));
      expect(ofStore.map(({ code }) => code)).toEqual(codes);
    },
  );

  test('makes the follower raise an alarm when the caches advance and the configured store does not', async () => {
    let caches = registersOfThree();
    const cluster = {
      ...onEtcd(caches),
      observe: () => standingCluster({ ...STANDING, registers: caches }).observe(),
    };
    const backups = await withBackup(caches);
    const cachedVersions = () => String(caches.get(NODES).version);
    const deps = { ...contextOf(cluster), backups, repository: backups.repository, expected: EXPECTED };
    const follower = new SetFollower(
      { ...deps, cachedVersions, checkMs: 1, emit: () => {} },
      { problems: [] },
    );
    const stop = new AbortController();
    const isBackedUp: boolean[] = [];
    await follower.run(stop.signal, async () => {
      caches = withNodes({ version: 8 });
      if (isBackedUp.push(follower.status().isBackedUp) === 2) stop.abort();
    });
    expect(isBackedUp).toEqual([true, false]);
  });
});

describe('nodes that have moved to another etcd, and restarted without it', () => {
  const MOVED = { kind: 'etcd', endpoints: ['http://e2:2379'] };
  const LINE = '`metaStore: {kind: etcd, endpoints: ["http://e2:2379"]}`';
  const SEEN_MOVED = { is: 'other', store: MOVED, configured: ETCD };

  /** Takes a backup for each thing that the running nodes have said of their store. */
  async function afterBackups(seen, { metaStore = ETCD, stored = new Map() } = {}) {
    const backups = await withBackup(registersOfThree());
    for (const inUse of seen) {
      const running = { ...standingCluster(STANDING), locateStore: async () => inUse };
      await saveSet({ ...contextOf(running), backups }, await takeSet(running, EXPECTED));
    }
    const cluster = {
      ...onEtcd(stored),
      observe: () => observeWaiting(['log-server', 'worker']),
      locateStore: async () => ({ is: 'unknown' }),
    };
    return { ...contextOf(cluster, { metaStore }), backups };
  }

  test.each([
    ['is empty', new Map()],
    ['has registers', registersOfThree()],
  ])('get the correction of the file as the first finding if the configured etcd %s', async (_, stored) => {
    const context = await afterBackups([SEEN_MOVED, { is: 'unknown' }], { stored });
    const differences = compareRestate(context, Infinity).then((found) => found.differences);
    const assessment = await assessRestate({ ...context, differences });
    expect(assessment.findings[0]).toMatchObject({
      code: 'CONFIG_OUTDATED',
      message: expect.stringContaining(LINE),
    });
    expect(assessment.findings.map(({ code }) => code)).not.toContain('SERVER_WAITING');
    expect(nextAfterAssess(assessment)).toContain('resolve CONFIG_OUTDATED');
  });

  test('get no rebuild, unless the operator states that they use the configured etcd', async () => {
    const context = await afterBackups([SEEN_MOVED]);
    const observing = new Error('the rebuild has begun to query the nodes');
    const stage = () => {
      throw observing;
    };
    const rebuild = (...accepted: string[]) => {
      const none = () => undefined;
      const list = (name: string) => (name === 'acceptUnproven' ? accepted : []);
      const options = { refuse: none, parsed: none, count: none, text: none, texts: () => [], list };
      const app = { absolute: String, clock: context.clock, reporter: { stage } };
      const flag = (name: string) => name === 'backup';
      return rebuildRegisters(app, context, { ...options, flag }, { command: 'rebuild-metastore' });
    };
    const refused = { code: 'E_CONFIG', message: expect.stringContaining(LINE) };
    await expect(rebuild()).rejects.toMatchObject(refused);
    await expect(rebuild('all', 'cluster')).rejects.toMatchObject(refused);
    await expect(rebuild('metastore')).rejects.toBe(observing);
  });

  test.each([
    ['was corrected', [SEEN_MOVED], MOVED],
    ['names both', [SEEN_MOVED], { kind: 'etcd', endpoints: [...ETCD.endpoints, ...MOVED.endpoints] }],
    ['names a third etcd', [SEEN_MOVED], { kind: 'etcd', endpoints: ['http://e3:2379'] }],
    ['was right again at a later backup', [SEEN_MOVED, { is: 'configured' }], ETCD],
  ])('cause no finding if the file %s', async (_, seen, metaStore) => {
    expect((await compareRestate(await afterBackups(seen, { metaStore }), Infinity)).differences).toEqual([]);
  });

  test.each([
    ['early and once if they do not join', () => observeWaiting(['log-server']), 1],
    ['not if they have joined, and only lag', () => standingCluster(STANDING).observe(), 0],
  ])('are named with the setting to check, %s', async (_, observe, count) => {
    let now = 0;
    const sleep = async () => {
      now += 1_000;
    };
    const clock = { now: () => now, sleep };
    const warnings: [number, string][] = [];
    const reporter = { ...silentReporter, warn: (text: string) => warnings.push([now, text]) };
    const context = { ...contextOf({ ...onEtcd(new Map()), observe }), clock, reporter };
    expect(await awaitNodesJoined(context, LOCATIONS, () => false)).toEqual(['n1', 'n2', 'n3']);
    const warning = [
      20_000,
      expect.stringMatching(/another metadata store than the etcd at .*`metadata-client`/),
    ];
    expect(warnings).toEqual(Array(count).fill(warning));
  });
});

describe.each([
  ['lower', 2],
  ['higher', 9],
])('an etcd that another cluster has taken, with %s versions', (_, version) => {
  const staging = { version, clusterName: 'staging', fingerprint: 8n, nodes: [{ ...node(1), name: 'b' }] };
  const context = contextOf(onEtcd(withNodes(staging)));

  test('is named, and does not describe this cluster', async () => {
    const assessment = await assessRestate(context);
    const { findings, logServers, metaStore } = assessment;
    expect(findings.filter(({ code }) => /^(METASTORE|REGISTERS|SERVICES)_/.test(code))).toMatchObject([
      {
        code: 'METASTORE_TAKEN',
        message: expect.stringContaining('staging, with the fingerprint 8 and b at'),
      },
    ]);
    expect([logServers.map(({ id }) => id), metaStore.registers]).toEqual([['n1', 'n2', 'n3'], {}]);
    expect(nextAfterAssess(assessment)).toContain('Stop the other cluster');
    expect(await examineRestate({ ...context, clock: realClock })).toContainEqual(
      expect.objectContaining({
        state: 'failed',
        detail: expect.stringContaining('another cluster: staging'),
      }),
    );
  });

  test('is neither backed up, nor rebuilt, nor used for a seal', async () => {
    const refused = { code: 'E_WRONG_CLUSTER', message: expect.stringContaining('another cluster: staging') };
    await expect(takeSet(context.cluster, EXPECTED)).rejects.toMatchObject(refused);
    await expect(observeForRebuild(context, EXTRA)).rejects.toMatchObject(refused);
    await expect(observeEnd(context, 0)).rejects.toMatchObject(refused);
  });
});

test.each([
  [CHAINS, 7, 'Keep the nodes of this cluster running'],
  [CHAINS, 8, 'Stop them before you empty the store'],
  [SCHEMA, 1, 'may have read its deployments'],
])('says what the nodes may have read of a cluster with %s at version %i', async (key, version, advice) => {
  const stored = withNodes({ clusterName: 'staging', fingerprint: 8n });
  const cluster = onEtcd(new Map([...stored, [key, { ...stored.get(CHAINS), version }]]));
  const { findings } = await assessRestate({
    ...contextOf(cluster),
    backups: await withBackup(registersOfThree()),
  });
  expect(findings[0]).toMatchObject({ code: 'METASTORE_TAKEN', message: expect.stringContaining(advice) });
});

test('mentions a restore if the cluster that has taken the store has the same name', async () => {
  const { findings } = await assessRestate(contextOf(onEtcd(withNodes({ fingerprint: 8n }))));
  expect(findings[0].message).toContain('set `cluster.fingerprint` to "8"');
});

test('does not advise starting the nodes while another cluster of the same name has their store', async () => {
  const observe = async () =>
    LOCATIONS.map(({ address }) => ({ address, answer: { kind: 'silent', detail: 'down' } }));
  const assessment = await assessRestate(contextOf({ ...onEtcd(withNodes({ fingerprint: 8n })), observe }));
  expect(assessment.findings[0]).toMatchObject({ code: 'METASTORE_TAKEN' });
  expect(nextAfterAssess(assessment)).toContain('Stop the other cluster');
});

test('calls a store lost that has every register except the nodes configuration', async () => {
  const stored = new Map([...registersOfThree()].filter(([key]) => key !== NODES));
  for (const id of [0, 1]) stored.set(`pp_epoch_${id}`, { version: 1, bytes: new Uint8Array() });
  const observe = () => observeWaiting(['log-server']);
  const { metaStore, next } = await assessRestate(contextOf({ ...onEtcd(stored), observe }));
  expect([metaStore.health, next?.command.verb]).toEqual(['lost', 'rebuild-metastore']);
});

describe('a node that the configuration lacks', () => {
  test('is reported with its line, unless the configuration lists no nodes or has given it up', async () => {
    const compare = async (nodes, lost?: number) =>
      (await compareRestate(contextOf(standingCluster({ ...STANDING, lost }), { nodes }), Infinity))
        .differences;
    expect(await compare(LOCATIONS.slice(0, 2))).toEqual([
      { subject: 'nodes', message: expect.stringContaining('`- {name: n3, address: "http://n3"}`') },
    ]);
    expect(await compare(LOCATIONS.slice(0, 2), 3)).toEqual([]);
    expect(await compare([])).toEqual([]);
  });

  test('is asked for its records if only a backup names it', async () => {
    const all = await observeWaiting(node(1).roles);
    const known = all.slice(0, 2);
    const find = (address: string) => all.find((one) => one.address === address);
    const cluster = {
      ...standingCluster({ ...STANDING, store: 'lost' }),
      observeNode: async (address: string) => find(address),
      observe: async (further: string[] = []) => {
        known.push(...further.map(find));
        return [...known];
      },
    };
    const context = contextOf(cluster, { nodes: LOCATIONS.slice(0, 2) });
    const backups = await withBackup(registersOfThree());
    const { evidence } = await observeRestate({ ...context, backups }, EXTRA);
    expect([...evidence.stored.keys()]).toContain('http://n3/');
  });
});

describe('a configured node that the newest backup lacks', () => {
  const later = { name: 'n4', address: 'http://n4' };

  async function listObserved(nodes, remembered: string[] = []) {
    const known = await observeWaiting(node(1).roles);
    const cluster = {
      ...standingCluster({ ...STANDING, store: 'lost' }),
      listRemembered: async () => remembered,
      observe: async (further: string[] = []) => {
        known.push(...further.map((address) => ({ address, answer: { kind: 'silent', detail: 'refused' } })));
        return [...known];
      },
    };
    const backups = await withBackup(registersOfThree());
    const { evidence } = await observeRestate({ ...contextOf(cluster, { nodes }), backups }, EXTRA);
    return evidence.observed.map(({ name, address }) => name ?? address);
  }

  test('counts as a possible survivor, even if it is down', async () => {
    expect(await listObserved([...LOCATIONS, later])).toContain('n4');
  });

  test('counts too if only an earlier command on this machine has seen it', async () => {
    expect(await listObserved(LOCATIONS, ['http://n2', later.address])).toEqual([
      'n1',
      'n2',
      'n3',
      later.address,
    ]);
  });

  test('is left out if the list describes another site', async () => {
    expect(await listObserved([later])).not.toContain('n4');
  });
});
