import { afterAll, beforeAll, describe, expect, vi } from 'vitest';
import { ANSWERS, routeEtcd, testAnswers } from '../../../support/answers/table.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { describeWith } from '../../../support/programs.ts';
import { startS3 } from '../../../support/s3/s3.ts';

const APPLY = '--apply --yes --accept-loss 1';
const REBUILD = `rebuild-metastore --from-loglets ${APPLY} --accept-unproven 1`;
const NEW_CLUSTER = `force-new-cluster ${APPLY} --accept-unproven 1 --old-metastore-destroyed`;

/** Starts a healthy cluster with backups, and checks at the end that no recovery has changed it. */
function useSandbox(listFlags: () => Promise<string[]> | string[]): () => CliSandbox {
  let sandbox: CliSandbox;
  const describeState = async () => {
    const { cluster, logs } = await sandbox.json(0, 'assess');
    return { cluster, versions: logs.map(({ version, tail }) => [version, tail]) };
  };
  let before: object;
  beforeAll(async () => {
    sandbox = await CliSandbox.up('--servers', '3', ...(await listFlags()));
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
    await sandbox.must(0, 'restore-point', 'create');
    await sandbox.must(0, 'backup');
    before = await describeState();
  });
  afterAll(async () => {
    try {
      expect(await describeState()).toEqual(before);
    } finally {
      await sandbox.down();
      vi.unstubAllEnvs();
    }
  });
  return () => sandbox;
}

describeWith('etcd', 'etcd', () =>
  testAnswers({
    answers: ANSWERS.etcd,
    sandbox: useSandbox(() => ['--metastore', 'etcd', '--repo', 'file:///REPO']),
    route: routeEtcd,
    recoveries: [REBUILD, NEW_CLUSTER, `${REBUILD} --into INTO --old-metastore-destroyed`],
  }),
);

describeWith('zookeeper', 'ZooKeeper', () =>
  testAnswers({
    answers: ANSWERS.zookeeper,
    sandbox: useSandbox(() => ['--metastore', 'zookeeper', '--repo', 'file:///REPO']),
    async route({ metaStore }, via, tls) {
      for (const member of metaStore.members) {
        const { host } = new URL(await via(`tcp://${member.address}`));
        metaStore.url = metaStore.url.replace(member.address, host);
        member.address = host;
      }
      Object.assign(metaStore, tls);
      if ('caFile' in tls) metaStore.url = metaStore.url.replace('zk:', 'zks:');
    },
    recoveries: [REBUILD, NEW_CLUSTER, `${REBUILD} --into INTO --old-metastore-destroyed`],
  }),
);

describe('our own servers', () => {
  const sandbox = useSandbox(() => ['--repo', 'file:///REPO']);
  describe('the LogServers', () =>
    testAnswers({
      answers: ANSWERS.logServer,
      sandbox,
      async route(config, via, tls) {
        for (const server of config.logServers) server.url = await via(server.url);
        Object.assign(config, tls);
      },
      recoveries: [
        `seal 1 ${APPLY}`,
        `retire s1 --destroyed ${APPLY}`,
        'repair --apply --yes',
        `restore 1 ${APPLY}`,
        `restore --to latest ${APPLY}`,
      ],
    }));
  describe('the MetaStore server', () =>
    testAnswers({
      answers: ANSWERS.metaStoreServer,
      sandbox,
      async route(config, via, tls) {
        config.metaStore.endpoints = [await via(config.metaStore.endpoints[0])];
        Object.assign(config, tls);
      },
      recoveries: [REBUILD, NEW_CLUSTER, `${REBUILD} --into INTO --old-metastore-destroyed`],
    }));
});

describeWith('s3', 'the object store', () =>
  testAnswers({
    answers: ANSWERS.s3,
    hasClientCertificate: false,
    sandbox: useSandbox(async () => {
      const s3 = await startS3();
      vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
      vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
      return [
        '--repo',
        `s3://${await s3.newBucket()}/backups`,
        '--repo-endpoint',
        s3.endpoint,
        '--repo-region',
        s3.region,
      ];
    }),
    async route({ repository }, via, tls) {
      Object.assign(repository, tls, { endpoint: await via(repository.endpoint) });
    },
    recoveries: [
      `restore --to latest ${APPLY}`,
      'restore 1 --to latest --as past --apply --yes',
      'backups verify',
    ],
  }),
);
