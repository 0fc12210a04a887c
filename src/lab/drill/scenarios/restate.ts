import { createPoint } from '../../../commands/restore-point/create.ts';
import { NODES } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../../../engines/restate/cluster.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { patchNodes } from '../../../engines/restate/format/encode.ts';
import { settle } from '../../sandbox/restate/settle.ts';
import { awaitServing } from '../../sandbox/restate/up.ts';
import { again } from '../restate.ts';
import type { RestateScenario, RestateScene } from '../scenario.ts';
import { PROVEN } from '../truth.ts';

/** No register states the last ends, and the records do not always decide them. */
const MAY_BE_UNDECIDED = { verdict: 'unproven', loss: 'none' } as const;

/**
 * The usual setting of a Restate drill: one kind of metadata store, and calls that continue during the
 * disaster.
 */
export function onCluster(store: 'builtin' | 'etcd', backup: RestateScenario['cluster']['backup']) {
  return { engine: 'restate', cluster: { metaStores: [store], backup }, callers: 'call on' } as const;
}

/** The answers that give one kind of consent at a step, for each of the subjects. */
export function consents(step: string, kind: string, subjects: readonly string[]): Record<string, string> {
  return Object.fromEntries(subjects.map((one) => [`${step}.${kind}.${one}`, `${kind} ${one}`]));
}

export const restateLostMetadata: RestateScenario = {
  ...onCluster('builtin', 'none'),
  name: 'restate-lost-metadata',
  title: "Restate: the nodes' own metadata store loses its majority",
  about:
    'Two of three nodes are restarted without their part of the metadata store. ' +
    'The third one still has the chains in memory.',
  playbook: 'restate-metadata-lost',
  disaster: async (scene) => {
    const lost = await scene.loseMetadata({ stayDown: false, keep: 1 });
    return `${lost.join(' and ')} restarted with empty metadata directories`;
  },
  answers: {
    members: 'gone',
    rebuild: 'wait',
    'rebuild.old-metastore-destroyed': 'old-metastore-destroyed',
  },
};

export const restateLostEtcd: RestateScenario = {
  ...onCluster('etcd', 'none'),
  name: 'restate-lost-etcd',
  title: 'Restate: its etcd is lost, with all data',
  about:
    'All three members are lost while calls continue. ' +
    'The metadata is rebuilt in an empty etcd from the caches of the nodes.',
  playbook: 'restate-etcd-lost',
  disaster: async (scene) => {
    const lost = await scene.loseMetadata({ stayDown: true, keep: 0 });
    return `${lost.join(', ')} of the etcd killed, their data deleted`;
  },
  answers: { members: 'gone', 'empty-etcd': 'wait', rebuild: 'wait' },
  byHand: (scene) => scene.start('m1', 'm2', 'm3'),
};

export const restateNaiveProvision: RestateScenario = {
  ...onCluster('builtin', 'none'),
  name: 'restate-naive-provision',
  title: 'Restate: everything is restarted without metadata, and the nodes ask to be provisioned',
  about:
    'No node has the metadata in its cache, and there is no backup. ' +
    '`restatectl provision` is not run, and the chains are rebuilt from the log-servers alone.',
  playbook: 'restate-awaiting-provisioning',
  disaster: async (scene) => {
    const lost = await scene.loseMetadata({ stayDown: false, keep: 0 });
    return `${lost.join(', ')} restarted with empty metadata directories`;
  },
  answers: async ({ logs }) => ({
    provision: 'recover',
    replication: '2',
    'rebuild-blind': 'wait',
    ...consents('rebuild-blind', 'accept-unproven', [...logs, 'cluster']),
    deployments: 'wait',
  }),
  byHand: (scene) => scene.bank.redeploy(),
  expect: MAY_BE_UNDECIDED,
};

export const restateStaleBackup: RestateScenario = {
  ...onCluster('builtin', 'stale'),
  name: 'restate-stale-backup',
  title: 'Restate: everything is restarted without metadata, and the backup is old',
  about:
    'No node has the metadata in its cache. ' +
    'The backup lacks the last segments of every log, which are recovered from the log-servers.',
  playbook: 'restate-awaiting-provisioning',
  disaster: restateNaiveProvision.disaster,
  answers: async ({ logs }) => ({
    provision: 'recover',
    rebuild: 'wait',
    ...consents('rebuild', 'accept-unproven', [...logs, 'cluster']),
  }),
  expect: MAY_BE_UNDECIDED,
};

export const restateSilentLogServers: RestateScenario = {
  ...onCluster('etcd', 'none'),
  name: 'restate-silent-logservers',
  title: 'Restate: two of three log-servers are unreachable, and then return',
  about:
    'Only the unreachable nodes know where the logs end. The playbook waits for them, and nothing is lost.',
  playbook: 'restate-logserver-lost',
  disaster: async (scene) => {
    const [first = '', second = ''] = scene.nodes;
    await scene.kill(first, second);
    return `${first} and ${second} killed`;
  },
  answers: { back: 'wait', returned: 'wait' },
  byHand: (scene) => scene.start(...scene.nodes.slice(0, 2)),
};

const MISSED_PAYMENTS = 10;

export const restateLostLogServers: RestateScenario = {
  ...onCluster('etcd', 'none'),
  name: 'restate-lost-logservers',
  title: 'Restate: two of three log-servers are permanently lost',
  about:
    'The surviving node was down for a while and lacks some records, so partitions are rolled back. ' +
    'The plan states the loss, and new work must not be affected.',
  playbook: 'restate-logserver-lost',
  mayStrandInvocations: true,
  prepare: async (scene) => {
    const { app, bank, cluster, nodes } = scene;
    const [survivor = ''] = nodes;
    await scene.kill(survivor);
    for (let made = 0; made < MISSED_PAYMENTS; made += 1)
      await bank.waitFor('a payment', async () => (await bank.pay()).outcome === 'acknowledged' || undefined);
    await scene.start(survivor);
    await awaitServing(app, cluster, { nodes: nodes.length, partitions: scene.logs.length });
    await settle(cluster, app.clock, app.signal);
    return `${survivor} was down during at least ${MISSED_PAYMENTS} payments, and is back`;
  },
  disaster: async (scene) => {
    const lost = scene.nodes.slice(1);
    await scene.kill(...lost);
    return `${lost.join(' and ')} killed`;
  },
  answers: async (scene) => ({
    back: 'gone',
    'give-up': 'wait',
    ...consents('give-up', 'lost', await silent(scene)),
    ...consents('give-up', 'accept-loss', scene.logs),
  }),
  expect: { verdict: 'unproven', loss: 'as stated' },
};

/** All nodes but one. The survivor is a node that keeps every partition, if there is one. */
async function allButOne({ cluster, nodes }: RestateScene): Promise<string[]> {
  const [observed, replicas = []] = await Promise.all([cluster.observe(), cluster.replicas()]);
  const partitions = new Set(replicas.map(({ partitionId }) => partitionId));
  const keeps = (id: number) =>
    new Set(replicas.filter(({ node }) => node.id === id).map(({ partitionId }) => partitionId)).size;
  const index = observed.findIndex(
    ({ answer }) =>
      answer.kind === 'answered' &&
      answer.ident.node !== undefined &&
      keeps(answer.ident.node.id) === partitions.size,
  );
  return nodes.filter((_, other) => other !== Math.max(0, index));
}

async function silent({ cluster, nodes }: RestateScene): Promise<string[]> {
  const observed = await cluster.observe();
  return nodes.filter((_, index) => observed[index]?.answer.kind === 'silent');
}

export const restateStuckLog: RestateScenario = {
  ...onCluster('etcd', 'none'),
  name: 'restate-stuck-log',
  title: 'Restate: a manual recovery was abandoned halfway, and the logs are stuck',
  about:
    'Two of three log-servers were declared lost and a log was sealed, ' +
    'but the settings still require two copies, so no new segment can be created.',
  playbook: 'restate-log-stuck',
  // The manual seal specifies the tail, so the log must not grow after the tail was read.
  callers: 'pause',
  // Put every partition on every node. With only two replicas of each of the three partitions, the survivor
  // would have to rebuild one partition from its own incomplete copy of the log.
  prepare: async (scene) => {
    const { bank, cluster, nodes, logs, app } = scene;
    await again(scene, () => cluster.setReplication({ log: { node: 2 }, partition: { node: nodes.length } }));
    await bank.waitFor('a replica of every partition on every node', async () => {
      const active = ((await cluster.replicas()) ?? []).filter(({ replay }) => replay === 'active');
      return active.length >= nodes.length * logs.length || undefined;
    });
    await settle(cluster, app.clock, app.signal);
    return 'every node keeps every partition';
  },
  disaster: async (scene) => {
    const lost = await allButOne(scene);
    const { lsn: tail } = await scene.cluster.findTail(0);
    await scene.kill(...lost);
    // Simulate an operator who runs `restatectl nodes set-storage-state … disabled --force`, forces a seal,
    // and gets no further.
    await again(scene, async () => {
      await disable(scene.cluster, lost);
      await scene.cluster.seal({ logId: 0, tail, reason: 'by hand' });
    });
    return `${lost.join(' and ')} killed and declared lost, log 0 sealed, and nothing more done`;
  },
  answers: { copies: 'fewer', replication: '1', 'finish-with-fewer': 'wait' },
  // The operator who sealed the log has already accepted any loss. The playbook only has to finish the
  // recovery.
  expect: PROVEN,
};

/** Sets the storage state of the lost nodes to `disabled`. Does nothing if they are already disabled. */
async function disable({ registers }: RestateCluster, lost: readonly string[]): Promise<void> {
  const current = await registers.get(NODES);
  const nodes = decodedOrUndefined(current, decodeNodes);
  if (current === undefined || nodes === undefined) throw new Error(`the store has no intact ${NODES}`);
  const changes = nodes.nodes.flatMap(({ id, name, storageState }) =>
    lost.includes(name) && storageState !== 'disabled'
      ? [[id, { storageState: 'disabled' as const }] as const]
      : [],
  );
  if (changes.length === 0) return;
  const version = current.version + 1;
  const bytes = patchNodes(current.bytes, version, new Map(changes));
  await registers.compareAndSet(NODES, current.version, { version, bytes });
}

export const restateLostCluster: RestateScenario = {
  ...onCluster('builtin', 'stale'),
  name: 'restate-lost-cluster',
  title: 'Restate: every node is gone, and copies of their volumes are left',
  about:
    'The copies were taken one after the other, while calls continued. ' +
    'All nodes restart at the restore point that was created before the copies.',
  playbook: 'restate-cluster-lost',
  prepare: async ({ nodes, volumes }, { app }) => {
    const { id, pauseMs } = await createPoint(app, await app.connectAny({ create: true }));
    for (const id of nodes) await volumes.copy(id);
    return `restore point ${id}, in which logs were paused for ${pauseMs} ms; then each node copied`;
  },
  disaster: async ({ nodes, volumes }) => {
    await volumes.replace(nodes);
    return 'every node killed, every disk deleted; the copies put in their place';
  },
  answers: { disks: 'copies', point: 'latest' },
  expect: { verdict: 'proven', loss: 'as stated' },
};

export const restatePointInTime: RestateScenario = {
  ...onCluster('builtin', 'stale'),
  name: 'restate-point-in-time',
  title: 'Restate: every node and disk is lost, and only the repository is left',
  about:
    'A restore point is created while calls continue. ' +
    'Empty nodes are then restored to it from the repository.',
  playbook: 'restate-point-in-time',
  prepare: async (_, { app }) => {
    const { id, pauseMs } = await createPoint(app, await app.connectAny({ create: true }));
    return `restore point ${id}, which paused the logs for ${pauseMs} ms`;
  },
  disaster: async ({ volumes }) => {
    await volumes.replace([]);
    return 'every node killed, every disk deleted';
  },
  answers: { disks: 'gone', moment: 'latest' },
  expect: { verdict: 'proven', loss: 'as stated' },
};
