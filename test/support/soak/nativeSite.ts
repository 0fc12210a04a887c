import { randomBytes, randomUUID } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import { connect } from '../../../src/connect.ts';
import { MIB } from '../../../src/core/quantities.ts';
import type { BackupsListResult } from '../../../src/engines/common/backupReports.ts';
import { replaceFile } from '../../../src/system/files.ts';
import { freePorts } from '../../../src/system/network.ts';
import { CliSandbox } from '../cli.ts';
import { KeyRing } from '../keyRing.ts';
import { directoryForTest } from '../loopback.ts';
import { realClock } from '../realClock.ts';
import { eventually } from '../restate.ts';
import { Authority } from './authority.ts';
import { KIB, measureDirectory, type Reading } from './growth.ts';
import { SecuredEtcd } from './securedEtcd.ts';
import type { Disturbance, SoakSetup, SoakSite } from './soak.ts';
import { SoakStore } from './store.ts';
import { Watched } from './watched.ts';

const APPLICATION = new URL('./application.mjs', import.meta.url).pathname;
const APPLY = ['--apply', '--yes'];
const FOLLOW = [
  ...['backup', '--follow', '--data', '--metrics-port', '0', '--assess-every', '20', '--verify-every', '4s'],
  ...['--restore-points', '15s', '--keep-points', '3', '--retention', '30s', '--test-restore', '5m'],
];
const PRUNE_EVERY_MS = 30_000;
/** Until etcd has a leader again, the registers cannot be read. */
const ETCD_ALARMS = ['metaStoreDegraded', 'metaStoreFailing', 'restorePointFailing'].map(
  (kind) => `follower ${kind}`,
);
/** With `durability: all`, a point cannot be made while a member of an open loglet is away. */
const SERVER_ALARMS = ['follower restorePointFailing'];

interface Parts {
  readonly dir: string;
  readonly store: SoakStore;
  readonly authority: Authority;
  readonly etcd: SecuredEtcd;
  readonly repository: { readonly url: string; readonly endpoint: string; readonly region: string };
}

/** LogServers with TLS and tokens, etcd, a required repository, a follower, and an application. */
export class NativeSite implements SoakSite {
  readonly #setup: SoakSetup;
  readonly #parts: Parts;
  readonly #cli: CliSandbox;
  readonly #keys: KeyRing;
  readonly #clusterId = randomUUID();
  readonly #servers = new Map<Watched, number>();
  readonly #follower: Watched;
  readonly #application: Watched;
  #token = '';
  #prunedAt = 0;

  private constructor(setup: SoakSetup, parts: Parts) {
    this.#setup = setup;
    this.#parts = parts;
    this.#cli = new CliSandbox(parts.dir);
    this.#keys = new KeyRing(this.#cli);
    const [config, acked] = ['vlog-dr.yaml', 'acked.jsonl'].map((name) => this.#cli.file(name));
    this.#follower = this.#watch('follower', setup.bin, ...FOLLOW, '--json', '--config', config);
    const library = join(setup.bin, '../../dist/bundle/client.js');
    this.#application = this.#watch('application', APPLICATION, library, config, acked);
  }

  static async start(setup: SoakSetup): Promise<NativeSite> {
    const [dir, store, authority] = [
      await directoryForTest(),
      await SoakStore.start(),
      await Authority.create(),
    ];
    const repository = (await store.openGate()).locate('dr');
    const etcd = await SecuredEtcd.start(authority);
    const site = new NativeSite(setup, { dir, store, authority, etcd, repository });
    await site.#renewToken();
    await site.#addServers(3);
    await site.#keys.create();
    for (const log of ['ledger', 'queue']) await site.#cli.must(0, 'log', 'create', log);
    await Promise.all([site.#follower.start(), site.#application.start()]);
    return site;
  }

  get processes(): Watched[] {
    return [this.#follower, this.#application, ...this.#servers.keys()];
  }

  get storePorts(): number[] {
    return this.#parts.store.ports;
  }

  get disturbances(): Disturbance[] {
    const { store, authority, etcd } = this.#parts;
    const pick = <T>(items: readonly T[]): T => items[this.#setup.random.below(items.length)];
    const restarts: Disturbance[] = [
      { name: 'kill the follower', act: () => this.#follower.restart() },
      { name: 'kill the application', act: () => this.#application.restart() },
      {
        name: 'kill each LogServer',
        mayRaise: SERVER_ALARMS,
        act: async () => {
          for (const server of this.#servers.keys()) await server.restart();
        },
      },
      {
        name: "replace a LogServer's disk",
        mayRaise: SERVER_ALARMS,
        act: () => this.#replaceDisk(pick([...this.#servers.keys()])),
      },
      {
        name: 'add a LogServer',
        act: async () => {
          await this.#addServers(1);
          // The follower reads the configuration again by itself.
          await this.#application.restart();
        },
      },
    ];
    return [
      ...restarts.map((one) => ({ ...one, restartsOwnProcess: true })),
      ...store.listDisturbances({
        mustRaise: ['follower verifyFailing', 'follower restorePointFailing', 'follower archiveFailing'],
        // The logs require the repository, so they cannot be reconfigured during its outage.
        mayRaise: [
          'follower archiveBehind',
          'follower archiveGap',
          'follower repositoryFailing',
          'follower testRestoreFailing',
          'follower criticalFinding',
        ],
      }),
      { name: "rotate the repository's keys", act: () => this.#keys.rotate() },
      { name: "renew the LogServers' token", act: () => this.#renewToken() },
      {
        name: "renew etcd's password",
        mayRaise: ['follower metaStoreFailing'],
        act: () => etcd.renewPassword(),
      },
      {
        name: 'renew the CA and the certificates',
        mayRaise: ETCD_ALARMS,
        // etcd reads its CA only when it starts.
        act: () =>
          authority.renew(async (step) => {
            if (step !== 'issued') for (const name of etcd.names) await etcd.restart(name);
          }),
      },
      {
        name: 'kill a member of etcd',
        mustRaise: ['follower metaStoreDegraded'],
        mayRaise: ETCD_ALARMS,
        act: (untilRaised) => etcd.restart(pick(etcd.names), untilRaised),
      },
    ];
  }

  /** Also prunes, as a timer on the operator's machine would. */
  async findLaggard(since: number): Promise<string | undefined> {
    const stale = ['ledger', 'queue', 'consumed'].find(
      (event) => !(this.#application.latest(event)?.at > since),
    );
    if (stale !== undefined) return `the application has not reported "${stale}"`;
    if (!(this.#follower.latest('restorePoint')?.at > since)) return 'there is no new restore point';
    if (!(await this.#follower.isHealthy())) return 'the follower is unhealthy';
    if (Date.now() - this.#prunedAt < PRUNE_EVERY_MS) return undefined;
    this.#prunedAt = Date.now();
    await this.#cli.must(0, 'backups', 'prune', '--keep', '5', '--data', '--apply', '--yes');
    return undefined;
  }

  async measure(): Promise<Reading[]> {
    const { store, etcd } = this.#parts;
    const disk = async (path: string, slack: number) => ({
      name: `disk ${path}: bytes`,
      value: await measureDirectory(this.#cli.file(path)),
      slack,
    });
    return [
      await disk('state', 64 * KIB),
      ...(await Promise.all([...this.#servers.keys()].map(({ name }) => disk(`data/${name}`, MIB)))),
      { name: 'etcd: bytes', value: await etcd.measureBytes(), slack: 64 * KIB },
      // The ledger is never trimmed, so all its entries are retained.
      ...(await store.measure(this.#keys.edits, (kind) =>
        /ledger\/(objects|segments)/.test(kind) ? undefined : kind.includes('/batches/') ? 40 : 8,
      )),
    ];
  }

  async restore(): Promise<void> {
    await this.#application.kill();
    const stoppedAt = Date.now();
    let until = 0;
    await eventually('an archived moment', async () => {
      const { archive } = (await this.#cli.json(0, 'backups', 'list')) as BackupsListResult;
      until = archive?.restorable.at(-1)?.until ?? 0;
      return until > stoppedAt + 1_000;
    });
    await this.#follower.kill();
    await this.#cli.must(0, 'backups', 'verify', '--data');
    await Promise.all(this.processes.map((one) => one.kill()));

    const { url, endpoint, region } = this.#parts.repository;
    const flags = ['--repo', url, '--repo-endpoint', endpoint, '--repo-region', region];
    const restored = await CliSandbox.up('--servers', '3', '--logs', '0', ...flags);
    onTestFinished(() => restored.down());
    await new KeyRing(restored).configure(this.#keys.settings);
    await restored.must(0, 'restore', '--to', new Date(until).toISOString(), ...APPLY);
    const cluster = await connect({ config: restored.file('vlog-dr.yaml') });
    onTestFinished(() => cluster.close());
    const lines = (await readFile(this.#cli.file('acked.jsonl'), 'utf8')).trim().split('\n');
    const records = lines.map((line) => JSON.parse(line));
    for (const log of ['ledger', 'queue']) {
      const own = records.filter((record) => record.log === log);
      const first = Math.max(...own.map(({ trimmedBefore = 0 }) => trimmedBefore));
      const acked = own.filter(({ position }) => position >= first);
      const found = new Map<number, string>();
      for await (const { position, payload } of cluster.log(log).read())
        found.set(Number(position), Buffer.from(payload).toString());
      expect(acked.length).toBeGreaterThan(20);
      expect(acked.filter(({ position, payload }) => found.get(position) !== payload)).toEqual([]);
      this.#setup.log(`restored all ${acked.length} acknowledged entries of ${log}`);
    }
  }

  async #addServers(count: number): Promise<void> {
    const { certFile, keyFile } = this.#parts.authority.files;
    const added = (await freePorts(count)).map((port) => {
      const id = `s${this.#servers.size + 1}`;
      const server = this.#watch(
        id,
        ...[this.#setup.bin, 'serve', 'logserver', '--server-id', id, '--cluster-id', this.#clusterId],
        ...['--location', `eu/${id}/r1`, '--port', String(port), '--data-dir', this.#cli.file('data', id)],
        ...['--peers', this.#cli.file('vlog-dr.yaml'), '--tokens', this.#cli.file('tokens')],
        ...['--tls-cert', certFile, '--tls-key', keyFile],
      );
      this.#servers.set(server, port);
      return server;
    });
    await this.#configure();
    await Promise.all(added.map((server) => server.start('--format')));
    for (const { name } of added) await this.#cli.must(0, 'admit', name, ...APPLY);
  }

  async #replaceDisk(server: Watched): Promise<void> {
    await server.kill();
    await rm(this.#cli.file('data', server.name), { recursive: true });
    await server.start('--format');
    await this.#cli.must(0, 'admit', server.name, ...APPLY);
    await this.#cli.must(0, 'repair', ...APPLY);
  }

  /** The servers accept both tokens while the clients' file is replaced. */
  async #renewToken(): Promise<void> {
    const token = randomBytes(16).toString('hex');
    const accept = (...tokens: string[]) =>
      replaceFile(this.#cli.file('tokens'), tokens.map((one) => `operate ${one} t${one[0]}\n`).join(''));
    await accept(...[this.#token, token].filter(Boolean));
    await replaceFile(this.#cli.file('token'), token);
    await realClock.sleep(2_000);
    await accept(token);
    this.#token = token;
  }

  #configure(): Promise<void> {
    const { authority, etcd, repository } = this.#parts;
    const logServers = [...this.#servers].map(([{ name }, port]) => ({
      id: name,
      url: `https://127.0.0.1:${port}`,
      location: `eu/${name}/r1`,
    }));
    const config = {
      cluster: { name: 'soak', id: this.#clusterId },
      metaStore: etcd.settings,
      logServers,
      repository: { ...repository, mode: 'required', keys: this.#keys.settings },
      nodesetSize: 3,
      minNodesetSize: 2,
      stateDir: 'state',
      tokenFile: 'token',
      caFile: authority.files.caFile,
    };
    return replaceFile(join(this.#parts.dir, 'vlog-dr.yaml'), stringify(config));
  }

  #watch(name: string, ...args: string[]): Watched {
    return new Watched(name, args, { ...process.env }, this.#setup.log);
  }
}
