import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { serverId } from '../../../core/ids.ts';
import { openLog } from '../../../engines/native/connection.ts';
import { copyMetaStore, restoreCopy, serveCopy, stopCopy } from '../../sandbox/disasters.ts';
import { runLoad } from '../../sandbox/load.ts';
import { killMembers, loseMetaStore, pauseMembers, resumeMembers } from '../../sandbox/verbs.ts';
import { loadOptions } from '../native.ts';
import { type Scenario, type Scene, USUAL_CLUSTER } from '../scenario.ts';
import { lastMembers, serverIds } from './servers.ts';

export const lostMajority: Scenario = {
  name: 'lost-majority',
  title: 'The majority of an etcd MetaStore is lost',
  about: 'Two of three etcd members and their disks are gone; a new cluster is made from the third one.',
  playbook: 'metastore-majority-lost',
  cluster: { ...USUAL_CLUSTER, metaStores: ['etcd'] },
  disaster: async ({ access }) => {
    const { lost, kept } = await loseMetaStore(access, { stayDown: false, keep: 1 });
    return `${lost.join(' and ')} killed, their data deleted; ${kept.join()} is left alone`;
  },
  answers: {
    members: 'gone',
    'force.old-metastore-destroyed': 'old-metastore-destroyed',
  },
};

export const lostMetaStore: Scenario = {
  name: 'lost-metastore',
  title: 'The MetaStore is lost with its data, and there is no backup',
  about:
    'Five LogServers under load; the MetaStore is killed and emptied, and rebuilt from the loglets alone.',
  playbook: 'metastore-lost',
  cluster: USUAL_CLUSTER,
  disaster: async ({ access }) => {
    await loseMetaStore(access, { stayDown: false, keep: 0 });
    return 'killed, its data deleted, an empty one started in its place';
  },
};

export const lostMetaStoreBackup: Scenario = {
  name: 'lost-metastore-backup',
  title: 'The MetaStore is lost, and two LogServers with it, but backups exist',
  about:
    'Every chain version is backed up before its loglet accepts entries. ' +
    'The MetaStore and two of the three members of the last loglet are lost.',
  playbook: 'metastore-lost-backup',
  cluster: { ...USUAL_CLUSTER, minNodesetSize: 2, repository: 'required' },
  disaster: async (scene) => {
    const [first = '', second = ''] = await lastMembers(scene);
    await killMembers(scene.access.sandbox, [first, second], scene.app.clock);
    await loseMetaStore(scene.access, { stayDown: false, keep: 0 });
    return `${first} and ${second} killed; the MetaStore emptied`;
  },
};

export const staleMetaStore: Scenario = {
  name: 'stale-metastore',
  title: 'The MetaStore was restored from an outdated backup',
  about:
    'The restored MetaStore lacks the newest loglets. ' +
    'They are recovered from the LogServers, so no entries are hidden.',
  playbook: 'metastore-stale',
  cluster: { ...USUAL_CLUSTER, metaStores: ['file'] },
  prepare: async (scene) => {
    const { access, logId } = scene;
    await copyMetaStore(access);
    await runLoad({ ...loadOptions(scene), entries: 300, reconfigureEvery: 100 });
    const { chain } = await openLog(access.connection, logId).reconfigure();
    return `a copy of the MetaStore was made; the log advanced to version ${chain.version}`;
  },
  disaster: async ({ access }) => {
    await restoreCopy(access);
    return 'the MetaStore was killed and restored from the old copy';
  },
};

const BACKED_UP = { ...USUAL_CLUSTER, repository: 'best-effort' } as const;

export const testRestore: Scenario = {
  name: 'test-restore',
  title: 'Planned: the monthly test restore',
  about:
    'Nothing is wrong. ' +
    'The newest backup is restored into a temporary cluster while the live one is under load.',
  playbook: 'test-restore',
  cluster: BACKED_UP,
  disaster: async (_, { runner }) => {
    await runner.run(['backup']);
    return 'none: a backup was taken';
  },
};

const away = ({ request }: Scene) => `${request.dir}.repository.away`;
const place = ({ request }: Scene) => `${request.dir}.repository`;

export const lostRepository: Scenario = {
  name: 'lost-repository',
  title: 'The backup repository is gone, and comes back',
  about:
    'The repository is unmounted while clients append. Appends continue. ' +
    'The repository is then mounted again and brought up to date.',
  playbook: 'repository-lost',
  cluster: BACKED_UP,
  disaster: async (scene) => {
    await rename(place(scene), away(scene));
    return 'its directory was removed';
  },
  answers: { fate: 'back', reachable: 'wait' },
  byHand: async (scene) => {
    await rename(away(scene), place(scene)).catch(() => undefined);
  },
};

/**
 * Forks the log. Each control plane reconfigures while it can reach only its own servers, so its close
 * records never reach the other side's servers. Both succeed because, under the policy `all`, a single member
 * is a seal quorum.
 */
async function divide(scene: Scene): Promise<string> {
  const { access, app, logId } = scene;
  const { sandbox, connection } = access;
  const last = await lastMembers(scene);
  const spare = serverIds(scene).find((id) => !last.includes(id));
  // The side to discard (`wrong`) gets one spare server and one member of the last loglet. The other side
  // cannot reach that member.
  const wrong = [...last.slice(-1), ...(spare === undefined ? [] : [spare])];
  const right = serverIds(scene).filter((id) => !wrong.includes(id));
  await pauseMembers(sandbox, wrong, app.clock);
  await openLog(connection, logId).reconfigure({ servers: right.slice(0, 3).map(serverId) });
  await runLoad({ ...loadOptions(scene), entries: 100 });
  await resumeMembers(sandbox, wrong, app.clock);
  await pauseMembers(sandbox, right, app.clock);
  const { config = '' } = await serveCopy(access);
  const other = await app.connectTo(config);
  await openLog(other, logId, { cached: false }).reconfigure({ servers: wrong.map(serverId) });
  await resumeMembers(sandbox, right, app.clock);
  return `one extended the log on ${right.slice(0, 3).join(', ')}, the other on ${wrong.join(', ')}`;
}

export const splitBrain: Scenario = {
  name: 'split-brain',
  title: 'Two control planes have extended one log',
  about:
    'A copy of the MetaStore was started during a network partition, and both reconfigured the log. ' +
    'The operator chooses one side, and the other is exported to a file.',
  playbook: 'split-brain',
  cluster: { ...USUAL_CLUSTER, servers: 7, minNodesetSize: 2, metaStores: ['file'] },
  clients: 'only wait',
  prepare: async ({ access }) => {
    await copyMetaStore(access);
    return 'somebody copied the MetaStore';
  },
  disaster: divide,
  answers: async ({ access, logId }) => {
    // Keep the side that this MetaStore records, because the clients continued there.
    const chain = await access.connection.cluster.metaStore.get(logId);
    return {
      'one-plane': 'wait',
      side: 'known',
      kept: [`${logId}=${chain?.segments.at(-1)?.logletId}`],
      entries: 'done',
    };
  },
  byHand: async ({ access }) => {
    await stopCopy(access);
    await writeFile(
      join(access.sandbox.dir, 'second-control-plane-stopped.txt'),
      'stopped the copy of the MetaStore\n',
    );
  },
  expect: { verdict: 'unproven', loss: 'none' },
};
