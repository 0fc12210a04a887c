import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { CreateBucketCommand, paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import { onTestFinished, vi } from 'vitest';
import { replaceFile } from '../../../src/system/files.ts';
import { directoryForTest } from '../loopback.ts';
import { realClock } from '../realClock.ts';
import { FaultProxy } from '../s3/faultProxy.ts';
import { type Gateway, launchGateway } from '../s3/gateway.ts';
import type { Reading } from './growth.ts';
import type { Disturbance } from './soak.ts';

const BUCKET = 'backups';
const THROTTLED = { percent: 50, forMs: 15_000 };

/** A private S3 server. vlog-dr reaches it through gates, with keys from a file that can be renewed. */
export class SoakStore {
  readonly #gateway: Gateway;
  readonly #client: S3Client;
  readonly #keyFile: string;
  readonly #gates: FaultProxy[] = [];
  #key: string | undefined;

  private constructor(gateway: Gateway, dir: string) {
    const { endpoint, region } = gateway.connection;
    this.#gateway = gateway;
    this.#client = new S3Client({ endpoint, region, forcePathStyle: true, credentials: gateway.connection });
    this.#keyFile = join(dir, 'credentials');
  }

  /** Points the environment to the file of keys. Everything ends with the test. */
  static async start(): Promise<SoakStore> {
    const store = new SoakStore(await launchGateway(), await directoryForTest());
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      store.#client.destroy();
      await Promise.all(store.#gates.map((gate) => gate.stop()));
      await store.#gateway.stop();
    });
    await store.#client.send(new CreateBucketCommand({ Bucket: BUCKET }));
    await store.#renewKeys();
    vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', store.#keyFile);
    for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY']) vi.stubEnv(name, undefined);
    return store;
  }

  /** The permanent keys, for programs other than vlog-dr. */
  get connection(): Gateway['connection'] {
    return this.#gateway.connection;
  }

  get ports(): number[] {
    return this.#gates.map(({ endpoint }) => Number(new URL(endpoint).port));
  }

  /** Opens a gate, and returns it with a function that gives the settings of a prefix behind it. */
  async openGate() {
    const gate = await FaultProxy.start(this.connection.endpoint, this.#gates.length + 1);
    this.#gates.push(gate);
    const locate = (prefix: string) => ({
      url: `s3://${BUCKET}/${prefix}`,
      endpoint: gate.endpoint,
      region: this.connection.region,
    });
    return { gate, locate };
  }

  listDisturbances(outage: Pick<Disturbance, 'mustRaise' | 'mayRaise'>): Disturbance[] {
    const setAll = (settings: Partial<FaultProxy>): void => {
      for (const gate of this.#gates) Object.assign(gate, settings);
    };
    return [
      { name: "renew the bucket's keys", act: () => this.#renewKeys() },
      {
        name: 'throttle the store',
        act: async () => {
          setAll({ throttledPercent: THROTTLED.percent });
          await realClock.sleep(THROTTLED.forMs);
          setAll({ throttledPercent: 0 });
        },
      },
      {
        name: 'cut off the store',
        ...outage,
        act: async (untilRaised) => {
          setAll({ isDown: true });
          await untilRaised();
          setAll({ isDown: false });
        },
      },
    ];
  }

  /**
   * Counts the objects of each kind. A kind is a key without its numbers and ids. `findSlack` returns
   * `undefined` for retained backups. The repository keeps every version of the configuration, so one object is
   * subtracted for each of the test's `edits`.
   */
  async measure(edits: number, findSlack: (kind: string) => number | undefined): Promise<Reading[]> {
    const counts = new Map<string, number>();
    let bytes = 0;
    for await (const { Contents = [] } of paginateListObjectsV2({ client: this.#client }, { Bucket: BUCKET }))
      for (const { Key = '', Size = 0 } of Contents) {
        const kind = Key.replace(/[^/]*\d[^/]*|(?<=\/)[a-f]{2}(?=\/)/g, '*');
        counts.set(kind, (counts.get(kind) ?? 0) + 1);
        bytes += Size;
      }
    const kinds = [...counts].map(([kind, value]) => ({
      name: `objects ${kind}`,
      value: kind.endsWith('/config/*') ? value - edits : value,
      slack: findSlack(kind),
    }));
    return [...kinds, { name: 'bucket: bytes', value: bytes }];
  }

  async #renewKeys(): Promise<void> {
    const [key, secret] = [10, 20].map((bytes) => randomBytes(bytes).toString('hex'));
    await this.#gateway.administer(
      'key',
      'create',
      '--key-type=s3',
      `--access-key=${key}`,
      `--secret=${secret}`,
    );
    await replaceFile(
      this.#keyFile,
      `[default]\naws_access_key_id = ${key}\naws_secret_access_key = ${secret}\n`,
    );
    if (this.#key !== undefined)
      await this.#gateway.administer('key', 'rm', '--key-type=s3', `--access-key=${this.#key}`);
    this.#key = key;
  }
}
