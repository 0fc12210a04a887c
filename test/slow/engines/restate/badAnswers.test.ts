import { afterAll, beforeAll, describe, vi } from 'vitest';
import { ANSWERS, routeEtcd, testAnswers } from '../../../support/answers/table.ts';
import { describeWith } from '../../../support/programs.ts';
import { RestateSandbox } from '../../../support/restate.ts';
import { startS3 } from '../../../support/s3/s3.ts';

const APPLY = '--apply --yes --accept-loss all --accept-unproven all';
const RESTORE = 'restore --to latest --apply --yes --accept-loss all';
const REBUILD = `rebuild-metastore ${APPLY} --old-metastore-destroyed`;

describeWith('s3', 'Restate', () => {
  let sandbox: RestateSandbox;
  beforeAll(async () => {
    const s3 = await startS3();
    vi.stubEnv('AWS_ACCESS_KEY_ID', s3.accessKeyId);
    vi.stubEnv('AWS_SECRET_ACCESS_KEY', s3.secretAccessKey);
    const bucket = [
      '--repo',
      `s3://${await s3.newBucket()}/backups`,
      '--repo-endpoint',
      s3.endpoint,
      '--repo-region',
      s3.region,
    ];
    sandbox = await RestateSandbox.up('etcd', '--logs', '1', ...bucket);
    await sandbox.cli.must(0, 'restore-point', 'create');
    await sandbox.cli.must(0, 'backup', '--no-data');
  });
  // No recovery may have harmed the application.
  afterAll(async () => {
    try {
      await sandbox.check();
    } finally {
      await sandbox.down();
      vi.unstubAllEnvs();
    }
  });

  describe('etcd', () =>
    testAnswers({
      answers: ANSWERS.etcd,
      sandbox: () => sandbox.cli,
      route: routeEtcd,
      recoveries: [REBUILD, `force-new-cluster ${APPLY} --old-metastore-destroyed`],
    }));

  describe('the nodes', () =>
    testAnswers({
      answers: ANSWERS.restateNode,
      sandbox: () => sandbox.cli,
      async route(config, via, tls) {
        Object.assign(config, tls, { dial: {} });
        for (const address of config.addresses) config.dial[address] = await via(address);
      },
      recoveries: [REBUILD, 'empty-nodes --apply --yes', RESTORE],
    }));

  describe('the admin API', () =>
    testAnswers({
      answers: ANSWERS.restateAdmin,
      sandbox: () => sandbox.cli,
      async route(config, via, tls) {
        Object.assign(config, tls, { dial: {} });
        for (const { address } of await sandbox.cluster.admins()) config.dial[address] = await via(address);
      },
      mayPass: ['assess', 'guide'],
      recoveries: ['restore --to latest --service account --key a1 --apply --yes'],
    }));

  describe('the object store', () =>
    testAnswers({
      answers: ANSWERS.s3,
      hasClientCertificate: false,
      sandbox: () => sandbox.cli,
      async route({ repository, partitionSnapshots }, via, tls) {
        for (const store of [repository, partitionSnapshots].filter(Boolean))
          Object.assign(store, tls, { endpoint: await via(store.endpoint) });
      },
      recoveries: [RESTORE, 'backups verify'],
    }));
});
