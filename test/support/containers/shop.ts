import { expect } from 'vitest';
import { HttpApi } from '../../../src/lab/sandbox/restate/http.ts';
import { realClock } from '../realClock.ts';
import { ComposeProject } from './compose.ts';
import { type Outside, startOutside } from './outside.ts';

const NUMBERS = [1, 2, 3];
const KEYS = [...'abcdefgh'];

/**
 * Three Restate nodes under Compose, set up as Restate's own guide suggests: with variables, service names as
 * addresses, and fixed node ids. The buckets and the counter service run outside Docker.
 */
export class Shop {
  readonly project: ComposeProject;
  readonly #ingress = new HttpApi(() => NUMBERS.map((n) => `http://127.0.0.1:${n}8080`), realClock);
  readonly #outside: Outside;
  #total = 0;

  constructor(project: ComposeProject, outside: Outside) {
    this.project = project;
    this.#outside = outside;
  }

  static async create(): Promise<Shop> {
    const project = await ComposeProject.create('shop');
    return new Shop(project, await startOutside(project.dir));
  }

  /** The variables with which a program reaches the buckets. */
  get storeVariables(): Record<string, string> {
    const { credentials, store } = this.#outside;
    return { ...credentials, AWS_REGION: 'us-east-1', AWS_ENDPOINT_URL: store };
  }

  async open(): Promise<void> {
    await this.project.write('compose.yaml', {
      services: Object.fromEntries(
        NUMBERS.map((n) => [`restate-${n}`, describeNode(n, this.storeVariables)]),
      ),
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
    const body = { uri: this.#outside.service, force: true };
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
    await this.#outside.stop();
    await this.project.remove();
  }
}

function describeNode(n: number, store: Record<string, string>) {
  const snapshots = Object.entries({
    ...store,
    AWS_ALLOW_HTTP: 'true',
    DESTINATION: 's3://snapshots/shop',
  }).map(([name, value]) => [`RESTATE_WORKER__SNAPSHOTS__${name}`, value]);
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
