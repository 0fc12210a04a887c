import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { expect } from 'vitest';
import { HttpApi } from '../../../src/lab/sandbox/restate/http.ts';
import { requireProgram } from '../programs.ts';
import { realClock } from '../realClock.ts';
import { stopServer } from '../remote/processes.ts';
import { ComposeProject, HOST_ADDRESS } from './compose.ts';

const SERVICE = new URL('../../../dist/bundle/restateService.js', import.meta.url).pathname;
const NUMBERS = [1, 2, 3];
const KEYS = [...'abcdefgh'];
const [S3_PORT, SERVICE_PORT] = [9000, 9080];

export const CREDENTIALS = {
  AWS_ACCESS_KEY_ID: 'tests',
  AWS_SECRET_ACCESS_KEY: 'password-of-the-tests',
  AWS_REGION: 'us-east-1',
  AWS_ENDPOINT_URL: `http://${HOST_ADDRESS}:${S3_PORT}`,
  AWS_EC2_METADATA_DISABLED: 'true',
};

/**
 * Three Restate nodes under Compose, set up as Restate's own guide suggests: with variables, service names as
 * addresses, and fixed node ids. The buckets and the counter service run outside Docker.
 */
export class Shop {
  readonly project: ComposeProject;
  readonly #ingress = new HttpApi(() => NUMBERS.map((n) => `http://127.0.0.1:${n}8080`), realClock);
  readonly #processes: ChildProcess[] = [];
  #relay: Server | undefined;
  #total = 0;

  constructor(project: ComposeProject) {
    this.project = project;
  }

  static async create(): Promise<Shop> {
    return new Shop(await ComposeProject.create('shop'));
  }

  async open(): Promise<void> {
    await this.#startOutside();
    await this.project.write('compose.yaml', {
      services: Object.fromEntries(NUMBERS.map((n) => [`restate-${n}`, describeNode(n)])),
      volumes: Object.fromEntries(NUMBERS.map((n) => [`data-${n}`, {}])),
    });
    await this.project.must('docker compose up -d');
    const ctl = (args: string) => this.project.run(`docker compose exec -T restate-1 restatectl ${args}`);
    await expect.poll(async () => (await ctl('provision -y')).code).toBe(0);
    await this.register();
    await expect
      .poll(async () => (await ctl('metadata-server list-servers')).stdout.match(/ Member /g)?.length)
      .toBe(NUMBERS.length);
    await this.count();
  }

  /** This needs a metadata store that takes writes. */
  async register(): Promise<void> {
    const admin = new HttpApi(() => ['http://127.0.0.1:19070'], realClock);
    const body = { uri: `http://${HOST_ADDRESS}:${SERVICE_PORT}`, force: true };
    await admin.require({ path: '/deployments', body }).finally(() => admin.close());
  }

  /** Adds one to every counter, and fails unless each of them has every earlier addition exactly once. */
  async count(): Promise<void> {
    this.#total += 1;
    const idempotencyKey = String(this.#total);
    const values = await Promise.all(
      KEYS.map((key) => this.#ingress.require<number>({ path: `/counter/${key}/add`, idempotencyKey })),
    );
    expect(values).toEqual(KEYS.map(() => this.#total));
  }

  async close(): Promise<void> {
    await this.#ingress.close();
    await this.project.run('docker compose down --volumes --timeout 0');
    await Promise.all(this.#processes.map((child) => stopServer(child)));
    this.#relay?.close();
    await this.project.remove();
  }

  async #startOutside(): Promise<void> {
    const data = join(this.project.dir, 'minio');
    for (const bucket of ['backups', 'snapshots']) await mkdir(join(data, bucket), { recursive: true });
    const env = {
      HOME: this.project.dir,
      MINIO_ROOT_USER: CREDENTIALS.AWS_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: CREDENTIALS.AWS_SECRET_ACCESS_KEY,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
    };
    const args = ['server', '--quiet', '--address', `${HOST_ADDRESS}:${S3_PORT}`, data];
    this.#processes.push(
      spawn(requireProgram('minio') ?? 'minio', args, { env, stdio: 'ignore' }),
      spawn(process.execPath, [SERVICE, String(SERVICE_PORT)], { stdio: 'ignore' }),
    );
    // The service listens only on loopback.
    this.#relay = createServer((client) => {
      const service = connect(SERVICE_PORT, '127.0.0.1');
      pipeline(client, service, client, () => {});
    }).listen(SERVICE_PORT, HOST_ADDRESS);
    await once(this.#relay, 'listening');
    const health = `${CREDENTIALS.AWS_ENDPOINT_URL}/minio/health/cluster`;
    await expect.poll(async () => (await fetch(health)).status).toBe(200);
  }
}

function describeNode(n: number) {
  const snapshots = Object.entries({
    ...CREDENTIALS,
    AWS_ALLOW_HTTP: 'true',
    DESTINATION: 's3://snapshots/shop',
  })
    .filter(([name]) => name !== 'AWS_EC2_METADATA_DISABLED')
    .map(([name, value]) => [`RESTATE_WORKER__SNAPSHOTS__${name}`, value]);
  return {
    image: 'restate',
    restart: 'unless-stopped',
    ports: [`${n}8080:8080`, `${n}9070:9070`],
    volumes: [`data-${n}:/restate-data`],
    environment: {
      RESTATE_NODE_NAME: `restate-${n}`,
      RESTATE_FORCE_NODE_ID: n,
      RESTATE_ADVERTISED_ADDRESS: `http://restate-${n}:5122`,
      RESTATE_AUTO_PROVISION: 'false',
      RESTATE_CLUSTER_NAME: 'shop',
      RESTATE_DEFAULT_REPLICATION: 2,
      RESTATE_DEFAULT_NUM_PARTITIONS: 2,
      RESTATE_METADATA_CLIENT__ADDRESSES: JSON.stringify(NUMBERS.map((one) => `http://restate-${one}:5122`)),
      RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE: '256 MiB',
      RESTATE_DISABLE_TELEMETRY: 'true',
      AWS_EC2_METADATA_DISABLED: 'true',
      ...Object.fromEntries(snapshots),
    },
  };
}
