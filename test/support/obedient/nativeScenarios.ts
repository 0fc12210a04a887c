import { cp, rename, rm } from 'node:fs/promises';
import { connect } from '../../../src/connect.ts';
import { NativeScenario, type Situation } from './nativeTrial.ts';
import type { NativeWorkplace } from './nativeWorkplace.ts';
import type { ScenarioTable } from './scenario.ts';

const APPLY = ['--apply', '--yes'];
const THREE = ['--servers', '3'];
const FOUR = ['--servers', '4'];
/** Two servers remain for a new loglet when the first loglet has lost all of its own. */
const PAIRS = [...FOUR, '--nodeset-size', '2', '--min-nodeset-size', '2'];
const REQUIRED = ['--repo-mode', 'required'];
const REBUILD = ['rebuild-metastore', '--from-loglets'];

async function listMembers(workplace: NativeWorkplace): Promise<readonly string[]> {
  const { logs } = await workplace.assess();
  return logs[0]?.segments.at(-1)?.nodeset ?? [];
}

async function replaceDisks(workplace: NativeWorkplace, ...servers: string[]): Promise<void> {
  await workplace.must('sandbox', 'wipe', ...servers);
  await workplace.must('sandbox', 'start', ...servers);
}

async function moveLog(workplace: NativeWorkplace, servers: string): Promise<void> {
  await workplace.must('reconfigure', '1', '--servers', servers, ...APPLY);
  await workplace.awaitAppends();
}

/** Restarts every server from a copy of its disk that lacks an entry which the repository has. */
async function rollBack(workplace: NativeWorkplace): Promise<void> {
  const { sandbox } = workplace;
  const [data, copy] = [sandbox.file('data'), sandbox.file('copy')];
  await workplace.stopWriter();
  await workplace.must('sandbox', 'pause', 's1', 's2', 's3');
  await cp(data, copy, { recursive: true });
  await workplace.must('sandbox', 'resume', 's1', 's2', 's3');
  await sandbox.here(0, ['log', 'append', '1'], 'rolled back\n');
  await workplace.must('backup', '--data');
  await workplace.kill('s1', 's2', 's3');
  await rm(data, { recursive: true });
  await rename(copy, data);
  await workplace.bringBack();
}

function scenarios(...situations: Situation[]): NativeScenario[] {
  return situations.flatMap((one) => [
    new NativeScenario(one, 'directory'),
    new NativeScenario(one, 'bucket'),
  ]);
}

export const NATIVE_SCENARIOS: ScenarioTable = {
  reconfigure: scenarios(
    { name: 'a planned move', cluster: [...THREE, ...REQUIRED], cause: async () => ['reconfigure', '1'] },
    {
      name: 'a server of the last loglet is down',
      cluster: FOUR,
      cause: async (workplace) => {
        await workplace.kill(...(await listMembers(workplace)).slice(-1));
        return ['reconfigure', '1'];
      },
    },
  ),
  seal: scenarios(
    { name: 'a healthy log', cluster: THREE, cause: async () => ['seal', '1'] },
    {
      name: 'the last loglet has no seal quorum',
      cluster: ['--servers', '5', '--durability', 'majority'],
      mayReturn: true,
      cause: async (workplace) => {
        await workplace.kill(...(await listMembers(workplace)).slice(1));
        return ['seal', '1', '--accept-loss', '1'];
      },
    },
  ),
  'several-logs': scenarios(
    { name: 'two logs are moved', cluster: THREE, logs: 2, cause: async () => ['reconfigure', '1', '2'] },
    { name: 'two logs are sealed', cluster: THREE, logs: 2, cause: async () => ['seal', '1', '2'] },
  ),
  'rebuild-metastore': scenarios(
    {
      name: 'the MetaStore is lost and a server is down',
      cluster: [...FOUR, ...REQUIRED],
      cause: async (workplace) => {
        await workplace.kill(...(await listMembers(workplace)).slice(-1));
        await workplace.must('sandbox', 'lose-metastore');
        return REBUILD;
      },
    },
    {
      name: 'the MetaStore is lost and the last loglet has no seal quorum',
      cluster: ['--servers', '5', '--durability', 'majority'],
      mayReturn: true,
      cause: async (workplace) => {
        await workplace.kill(...(await listMembers(workplace)).slice(1));
        await workplace.must('sandbox', 'lose-metastore');
        return [...REBUILD, '--accept-loss', '1', '--accept-unproven', '1'];
      },
    },
    {
      name: 'the MetaStore is an old copy',
      cluster: THREE,
      logs: 2,
      cause: async (workplace) => {
        await workplace.must('sandbox', 'copy-metastore');
        await workplace.must('reconfigure', '1', ...APPLY);
        await workplace.must('sandbox', 'lose-metastore', '--restore-copy');
        return REBUILD;
      },
    },
  ),
  'force-new-cluster': scenarios({
    name: 'two of three etcd members are down',
    programs: ['etcd', 'etcdctl'],
    cluster: [...THREE, '--metastore', 'etcd'],
    cause: async (workplace) => {
      await workplace.must('sandbox', 'lose-metastore', '--keep', '1');
      return ['force-new-cluster'];
    },
  }),
  fence: scenarios({
    name: 'a server has missed a recovery',
    cluster: FOUR,
    cause: async (workplace) => {
      await workplace.kill('s4');
      await workplace.must('sandbox', 'lose-metastore');
      await workplace.must(...REBUILD, ...APPLY);
      await workplace.bringBack();
      return ['fence'];
    },
  }),
  admit: scenarios({
    name: 'a spare server has a new disk',
    cluster: FOUR,
    cause: async (workplace) => {
      await moveLog(workplace, 's1,s2,s3');
      await replaceDisks(workplace, 's4');
      return ['admit', 's4'];
    },
  }),
  retire: scenarios({
    name: 'a server holds an earlier segment',
    cluster: FOUR,
    isFinal: true,
    cause: async (workplace) => {
      await moveLog(workplace, 's2,s3,s4');
      await moveLog(workplace, 's1,s2,s3');
      return ['retire', 's4'];
    },
  }),
  repair: scenarios({
    name: 'a server has lost its copies',
    cluster: FOUR,
    isFinal: true,
    cause: async (workplace) => {
      await moveLog(workplace, 's2,s3,s4');
      await moveLog(workplace, 's1,s2,s3');
      await replaceDisks(workplace, 's4');
      await workplace.must('admit', 's4', ...APPLY);
      return ['repair'];
    },
  }),
  restore: scenarios(
    {
      name: 'an earlier segment has lost all its servers',
      cluster: PAIRS,
      cause: async (workplace) => {
        await moveLog(workplace, 's3,s4');
        await moveLog(workplace, 's1,s2');
        await workplace.must('backup', '--data');
        await replaceDisks(workplace, 's3', 's4');
        for (const server of ['s3', 's4']) await workplace.must('admit', server, ...APPLY);
        return ['restore', '1'];
      },
    },
    {
      name: 'the last loglet has lost all its servers',
      cluster: PAIRS,
      isFinal: true,
      mayReturn: true,
      cause: async (workplace) => {
        await workplace.must('backup', '--data');
        await workplace.awaitAppends();
        await workplace.kill(...(await listMembers(workplace)));
        return ['restore', '1', '--accept-loss', '1'];
      },
    },
  ),
  'restore-point': scenarios(
    {
      name: 'the whole cluster is lost',
      cluster: THREE,
      logs: 2,
      isFinal: true,
      changesId: true,
      cause: async (workplace) => {
        await workplace.loseCluster();
        return ['restore', '--to', 'latest'];
      },
    },
    {
      name: 'the whole cluster is lost, and appends come first',
      cluster: THREE,
      logs: 2,
      isFinal: true,
      changesId: true,
      cause: async (workplace) => {
        await workplace.loseCluster();
        return ['restore', '--to', 'latest', '--append-first'];
      },
    },
  ),
  'restore-as': scenarios({
    name: 'the past of one log is needed beside the running logs',
    cluster: THREE,
    cause: async (workplace) => {
      await workplace.awaitAppends();
      await workplace.must('restore-point', 'create');
      return ['restore', '1', '--to', 'latest', '--as', 'earlier'];
    },
  }),
  dismiss: scenarios({
    name: 'a segment has ended before its backup',
    cluster: THREE,
    cause: async (workplace) => {
      await rollBack(workplace);
      await using cluster = await connect({ config: workplace.config });
      await cluster.log('1').reconfigure();
      return ['log', 'dismiss', '1'];
    },
  }),
};
