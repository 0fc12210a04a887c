import '../../../src/lab/sandbox/restate/withResolvers.ts';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type Http2Server } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  createEndpointHandler,
  type ObjectContext,
  object,
  serde,
  type WorkflowContext,
  workflow,
} from '@restatedev/restate-sdk';
import { parse, stringify } from 'yaml';
import { LocalNodeControl } from '../../../src/engines/restate/nodes/local.ts';
import { TaskPool } from '../../../src/system/concurrency.ts';
import { freePorts } from '../../../src/system/network.ts';
import { type CliOptions, startCli } from '../cli.ts';
import { runMain, validated } from '../inProcess.ts';
import { realClock } from '../realClock.ts';
import { eventually } from '../restate.ts';
import { DataFollowerProcess } from './dataFollower.ts';
import { configureSnapshots, keepSnapshotsInS3 } from './partitionSnapshots.ts';

/**
 * Every value that the tests store contains this word, so that they can search logs and journals for values.
 */
export const SECRET = 'sesame';

/** Kills a command as soon as it has completed one step of a run. */
export const AFTER_ONE_STEP: CliOptions = { killAtRecord: 1, env: { TEST_AT_RECORD_LIKE: '"type":"done"' } };

/** The state of a service as the running cluster reports it: hexadecimal values by name, by `SCOPE KEY`. */
export type Carts = Map<string, Record<string, string>>;

/**
 * One Restate node with a follower, and a shop whose second release empties the carts that it should tidy.
 */
export class Shop {
  readonly dir: string;
  readonly config: string;
  readonly #urls: Record<'fabric' | 'admin' | 'ingress' | 'service', string>;
  readonly #control: LocalNodeControl;
  readonly #node: { name: string; address: string; dataDir: string; configFile: string };
  /** The handlers that wait in `hold`, by key. */
  readonly #held = new Map<string, () => void>();
  #server: Http2Server | undefined;
  #follower: DataFollowerProcess | undefined;

  private constructor(dir: string, ports: readonly number[]) {
    const [fabric = '', admin = '', ingress = '', service = ''] = ports.map(
      (port) => `http://127.0.0.1:${port}`,
    );
    this.dir = dir;
    this.config = join(dir, 'vlog-dr.yaml');
    this.#urls = { fabric, admin, ingress, service };
    this.#node = {
      name: 'solo',
      address: fabric,
      dataDir: join(dir, 'data'),
      configFile: join(dir, 'restate.toml'),
    };
    this.#control = new LocalNodeControl([this.#node], { runDir: join(dir, 'run'), clock: realClock });
  }

  static async create(): Promise<Shop> {
    return new Shop(await mkdtemp(join(tmpdir(), 'vlog-dr-shop-')), await freePorts(4));
  }

  /** With `standbyOf`, the node stays empty, and the configuration is that of a standby of that shop. */
  async start({
    partitions = 2,
    hasScopes = false,
    hasSnapshots = false,
    standbyOf = undefined as Shop | undefined,
  } = {}): Promise<void> {
    const { fabric, admin, ingress, service } = this.#urls;
    const listen = (url: string) => `bind-address = "${new URL(url).host}"\nadvertised-address = "${url}/"`;
    const scopes = 'experimental-enable-vqueues = true\nexperimental-enable-scoped-virtual-objects = true';
    await writeFile(
      this.#node.configFile,
      `cluster-name = "shop"
node-name = "solo"
${standbyOf ? 'auto-provision = false' : ''}
base-dir = "${this.#node.dataDir}"
default-num-partitions = ${partitions}
listen-mode = "tcp"
disable-telemetry = true
rocksdb-total-memory-size = "256 MiB"
${hasScopes ? scopes : ''}
${listen(fabric)}
[admin]
${listen(admin)}
[ingress]
${listen(ingress)}
[worker.invoker]
tmp-dir = "${join(this.dir, 'tmp')}"
`,
    );
    const config = {
      driver: 'restate',
      cluster: {
        name: 'shop',
        fingerprint: standbyOf && JSON.parse((await standbyOf.run('assess', '--json')).stdout).cluster.id,
      },
      addresses: [fabric],
      metaStore: { kind: 'builtin' },
      stateDir: 'state',
      repository: { url: `file://${(standbyOf ?? this).dir}/repository` },
    };
    await writeFile(this.config, stringify(config));
    if (hasSnapshots) await configureSnapshots(this.config, await keepSnapshotsInS3());
    const [good, bad] = [false, true].map((isBad) =>
      createEndpointHandler({ services: this.#listServices(isBad), logger: () => {} }),
    );
    this.#server = createServer((request, response) =>
      (request.url.startsWith('/bad/') ? bad : good)?.(request, response),
    );
    await once(this.#server.listen(Number(new URL(service).port), '127.0.0.1'), 'listening');
    await this.#control.start(this.#node);
    if (!standbyOf) await this.deploy('first');
  }

  /** Starts the follower, and waits for its first base. A follower that is started again makes none. */
  async follow(awaited: 'base' | 'started' = 'base'): Promise<void> {
    this.#follower = new DataFollowerProcess(this.config);
    await this.#follower.until(awaited);
  }

  async stopFollowing(): Promise<void> {
    await this.#follower?.stop();
  }

  /** Replaces the node with an empty one, which waits for a restore. */
  async loseDisk(): Promise<void> {
    const { dataDir, configFile } = this.#node;
    await this.crash();
    await rm(dataDir, { recursive: true });
    const settings = (await readFile(configFile, 'utf8')).replace('auto-provision = false\n', '');
    await writeFile(configFile, `auto-provision = false\n${settings}`);
    await this.#control.start(this.#node);
    await eventually('the empty node', async () => (await this.run('assess')).stdout.includes('restore'));
  }

  /** After a restore, the repository holds several clusters, so the configuration must name one. */
  async configureFingerprint(): Promise<void> {
    const config = parse(await readFile(this.config, 'utf8'));
    delete config.cluster.fingerprint;
    await writeFile(this.config, stringify(config));
    config.cluster.fingerprint = JSON.parse((await this.run('assess', '--json')).stdout).cluster.id;
    await writeFile(this.config, stringify(config));
  }

  /** Kills the node and its follower. The deployments keep running. */
  async crash(): Promise<void> {
    await this.#follower?.stop('SIGKILL');
    await this.#control.stop(this.#node, 'at once');
  }

  closeDeployments(): void {
    this.#server?.close();
  }

  get urls(): Readonly<Record<'admin' | 'ingress', string>> {
    return this.#urls;
  }

  get address(): string {
    return this.#urls.fabric;
  }

  async admin(path: string, body: object): Promise<void> {
    await post(`${this.#urls.admin}${path}`, body);
  }

  async stop(): Promise<void> {
    for (const release of this.#held.values()) release();
    await this.#follower?.stop('SIGKILL');
    await this.#control.stop(this.#node, 'at once');
    this.#server?.close();
    await rm(this.dir, { recursive: true });
  }

  #listServices(isBad: boolean) {
    const add = async (context: ObjectContext, item: string): Promise<void> =>
      context.set('items', [...((await context.get<string[]>('items')) ?? []), item]);
    const cart = object({
      name: 'cart',
      handlers: {
        add,
        isBad: async (): Promise<boolean> => isBad,
        attach: async (context: ObjectContext, { name, hex }: { name: string; hex: string }): Promise<void> =>
          context.set(name, Buffer.from(hex, 'hex'), serde.binary),
        tidy: async (context: ObjectContext): Promise<void> => {
          if (!isBad) return;
          context.clearAll();
          context.set('tidied', true);
        },
        /** Keeps the object locked until the test releases it, and then adds the item, if there is one. */
        hold: async (context: ObjectContext, { item }: { item?: string }): Promise<void> => {
          await context.run(() => new Promise<void>((release) => this.#held.set(context.key, release)));
          if (item !== undefined) await add(context, item);
        },
      },
    });
    const order = workflow({
      name: 'order',
      handlers: { run: async (context: WorkflowContext, status: string) => context.set('status', status) },
    });
    return [cart, order];
  }

  /** Registers a release, and returns the id of its deployment. Only the release named `bad` does damage. */
  async deploy(release: string): Promise<string> {
    const { admin, ingress, service } = this.#urls;
    let id = '';
    await eventually('the deployment', async () => {
      const reply = post(`${admin}/deployments`, { uri: `${service}/${release}`, force: true });
      id = (await reply.catch(() => undefined))?.id;
      return id !== undefined;
    });
    await eventually('the release', async () => {
      return (await post(`${ingress}/cart/probe/isBad`).catch(() => undefined)) === (release === 'bad');
    });
    return id;
  }

  /**
   * Calls a handler of `cart`, or of another service if the target is `SERVICE/HANDLER`. Throws if the call
   * fails.
   */
  async call(target: string, key: string, body?: unknown, scope?: string): Promise<void> {
    const [handler, service = 'cart'] = target.split('/').reverse();
    const prefix = scope === undefined ? '' : `/restate/scope/${scope}/call`;
    await post(`${this.#urls.ingress}${prefix}/${service}/${encodeURIComponent(key)}/${handler}`, body);
  }

  /** Locks a cart with a running handler. Returns a function that lets the handler finish. */
  async hold(key: string, item?: string): Promise<() => Promise<void>> {
    const finished = this.call('hold', key, { item });
    finished.catch(() => {});
    await eventually('the running handler', () => this.#held.has(key));
    return async () => {
      this.#held.get(key)?.();
      this.#held.delete(key);
      await finished;
    };
  }

  /** Replaces the state of an object as `restate state edit` does, and waits until that has taken effect. */
  async edit(service: string, key: string, values: Record<string, string>): Promise<void> {
    const entries = Object.entries(values).map(([name, value]) => [name, Buffer.from(value)] as const);
    const state = Object.fromEntries(entries.map(([name, value]) => [name, [...value]]));
    await post(`${this.#urls.admin}/services/${service}/state`, { object_key: key, new_state: state });
    const expected = entries.map(([, value]) => value.toString('hex')).sort();
    await eventually('the edit', async () => {
      const found = Object.values((await this.read(service)).get(` ${key}`) ?? {});
      return found.sort().join() === expected.join();
    });
  }

  /** Gives many carts the same state. This is much faster than calling a handler of each. */
  async fill(keys: readonly string[], values: Record<string, string>): Promise<void> {
    await TaskPool.each(keys, 64, (key) =>
      post(`${this.#urls.admin}/services/cart/state`, { object_key: key, new_state: values }),
    );
    await eventually('the carts', async () => (await this.read()).size >= keys.length);
  }

  async read(service = 'cart'): Promise<Carts> {
    const query = `SELECT scope, service_key, key, value FROM state WHERE service_name = '${service}'`;
    const carts: Carts = new Map();
    for (const row of (await post(`${this.#urls.admin}/query`, { query })).rows) {
      const name = `${row.scope ?? ''} ${row.service_key}`;
      carts.set(name, { ...carts.get(name), [row.key]: row.value });
    }
    return carts;
  }

  /** Returns a time that is later than all calls so far, and earlier than all that follow. */
  async markMoment(): Promise<string> {
    await realClock.sleep(2);
    const moment = new Date().toISOString();
    await realClock.sleep(2);
    return moment;
  }

  async awaitArchived(): Promise<void> {
    const now = Date.now();
    await eventually('the archive', async () => {
      // The listing reads every recent batch, so it is not repeated faster than the follower writes.
      await realClock.sleep(700);
      const { stdout } = await this.run('backups', 'list', '--json');
      return JSON.parse(stdout).archive?.restorable.at(-1)?.until >= now;
    });
  }

  run(...args: string[]): ReturnType<typeof runMain> {
    return runMain([...args, '--config', this.config], { env: process.env, cwd: this.dir });
  }

  /** Runs a command that must exit with this code. */
  async must(code: number, ...args: string[]): ReturnType<typeof runMain> {
    const result = await this.run(...args);
    if (result.code === code) return result;
    throw new Error(`vlog-dr ${args.join(' ')}: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
  }

  /** Returns the JSON result of a command, after checking it against the published schema. */
  async json(code: number, ...args: string[]): Promise<ReturnType<typeof JSON.parse>> {
    const { stdout } = await this.must(code, ...args, '--json');
    return validated(args[0] === 'history' ? `history-${args[1]}` : 'restore', stdout);
  }

  /** Starts a command in a process of its own. */
  spawn(args: readonly string[], options: CliOptions = {}): ReturnType<typeof startCli> {
    return startCli([...args, '--config', this.config], { cwd: this.dir, ...options });
  }
}

export async function post(url: string, body?: unknown): Promise<ReturnType<typeof JSON.parse>> {
  const headers = {
    accept: 'application/json',
    ...(body !== undefined && { 'content-type': 'application/json' }),
  };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} answered ${response.status}: ${text}`);
  return text === '' ? undefined : JSON.parse(text);
}
