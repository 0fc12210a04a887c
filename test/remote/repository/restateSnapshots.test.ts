import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { LocalNodeControl } from '../../../src/engines/restate/nodes/local.ts';
import { readNewest } from '../../../src/engines/restate/observe/partitionSnapshots.ts';
import { GrpcRestateCluster } from '../../../src/engines/restate/restateCluster.ts';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { freePorts } from '../../../src/system/network.ts';
import { runCli } from '../../support/cli.ts';
import { ACCOUNT, startAzurite } from '../../support/cloud/azurite.ts';
import { useEnvironment } from '../../support/cloud/service.ts';
import { describeWith } from '../../support/programs.ts';
import { realClock } from '../../support/realClock.ts';

const SERVICE = new URL('../../../dist/bundle/restateService.js', import.meta.url).pathname;

describeWith('azurite', 'a Restate node that keeps its snapshots in Azure', () => {
  test('is restored to a restore point that is older than its latest snapshot', async () => {
    const azurite = await startAzurite();
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-azure-'));
    const [fabric = '', admin = '', ingress = '', service = ''] = (await freePorts(4)).map(
      (port) => `http://127.0.0.1:${port}`,
    );
    const node = {
      name: 'solo',
      address: fabric,
      dataDir: join(dir, 'data'),
      configFile: join(dir, 'restate.toml'),
    };
    const control = new LocalNodeControl([node], { runDir: join(dir, 'run'), clock: realClock });
    const cluster = new GrpcRestateCluster({ addresses: [fabric], requestTimeoutMs: 30_000 });
    const application = spawn(process.execPath, [SERVICE, new URL(service).port], { stdio: 'ignore' });
    onTestFinished(async () => {
      application.kill();
      await control.stop(node, 'at once');
      await Promise.all([cluster.close(), azurite.stop(), rm(dir, { recursive: true })]);
      vi.unstubAllEnvs();
    });

    const { endpoint } = azurite;
    const env = {
      ...azurite.env,
      AZURE_STORAGE_ACCOUNT_NAME: ACCOUNT,
      AZURE_STORAGE_ENDPOINT: endpoint,
      AZURE_ALLOW_HTTP: 'true',
    };
    useEnvironment(env);
    const container = await azurite.newBucket();
    const partitionSnapshots = { url: `az://${container}/partitions`, endpoint };
    const listen = (url: string) => `bind-address = "${new URL(url).host}"\nadvertised-address = "${url}/"`;
    await writeFile(
      node.configFile,
      `cluster-name = "azure"
node-name = "solo"
base-dir = "${node.dataDir}"
default-num-partitions = 1
listen-mode = "tcp"
disable-telemetry = true
shutdown-timeout = "5s"
rocksdb-total-memory-size = "256 MiB"
${listen(fabric)}
[admin]
${listen(admin)}
[ingress]
${listen(ingress)}
[worker]
durability-mode = "balanced"
[worker.snapshots]
destination = "${partitionSnapshots.url}"
num-retained = 3
`,
    );
    const config = {
      driver: 'restate',
      cluster: { name: 'azure' },
      addresses: [fabric],
      nodes: [node],
      localRunDir: 'run',
      stateDir: 'state',
      repository: { url: `az://${container}/backups`, endpoint },
      partitionSnapshots,
    };
    await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
    const run = async (...args: string[]) => {
      const { code, stdout, stderr } = await runCli([...args, '--config', join(dir, 'vlog-dr.yaml')], {
        env,
      });
      expect(code, stdout + stderr).toBe(0);
    };
    const patiently = <T>(act: () => Promise<T>) => vi.waitFor(act, { timeout: 120_000, interval: 300 });
    const post = (url: string, body?: object) =>
      patiently(async () => {
        const content = body && {
          body: JSON.stringify(body),
          headers: { 'content-type': 'application/json' },
        };
        const response = await fetch(url, { method: 'POST', ...content });
        expect(response.ok).toBe(true);
        return await response.json();
      });
    const snapshots = await openBackend(partitionSnapshots);
    const addAndSnapshot = async () => {
      await post(`${ingress}/counter/a/add`);
      await patiently(() => cluster.snapshotPartition(0));
      return await readNewest(snapshots, 0);
    };

    await control.start(node);
    await post(`${admin}/deployments`, { uri: service });
    const before = await addAndSnapshot();
    await run('restore-point', 'create', '--name', 'p');
    expect(await addAndSnapshot()).not.toEqual(before);
    await control.stop(node, 'in order');
    await run('restore', '--to', 'p', '--apply', '--yes');
    expect(await post(`${ingress}/counter/a/get`)).toBe(1);
  });
});
