import { expect, onTestFinished } from 'vitest';
import { sumBy } from '../../../src/core/compare.ts';
import { CHAINS, listLoglets, NODES } from '../../../src/core/restate/values.ts';
import type { GrpcRestateCluster } from '../../../src/engines/restate/restateCluster.ts';
import { urlOf } from '../../../src/lab/sandbox/layout.ts';
import { readChains } from '../../../src/lab/sandbox/restate/settle.ts';
import { rest } from '../../../src/system/retry.ts';
import { KeyRing } from '../keyRing.ts';
import { realClock } from '../realClock.ts';
import { eventually } from '../restate.ts';
import { KIB, measureDirectory, type Reading } from './growth.ts';
import { type RestateSites, upRestateSites } from './restateSites.ts';
import type { Disturbance, SoakSetup, SoakSite } from './soak.ts';
import { Watched } from './watched.ts';

const APPLY = ['--apply', '--yes'];
const FOLLOW = [
  ...['backup', '--follow', '--data', '--metrics-port', '0', '--assess-every', '20', '--verify-every', '8s'],
  ...['--restore-points', '30s', '--keep-points', '2', '--retention', '1m', '--test-restore', '7m'],
];
const REPLICATE = ['standby', 'follow', '--metrics-port', '0', '--trim-every', '40s'];
const PAY_EVERY_MS = 1_000;
/** A node's death interrupts whatever was in progress on it. */
const NODE_ALARMS = ['metaStoreFailing', 'restorePointFailing', 'baseFailing'].map(
  (kind) => `follower ${kind}`,
);

/** The bank on Restate, with a follower, and a standby with its replicator. */
export class RestateSite implements SoakSite {
  readonly #setup: SoakSetup;
  readonly #sites: RestateSites;
  readonly #keys: KeyRing;
  readonly #follower: Watched;
  readonly #replicator: Watched;
  readonly #stopped = new AbortController();
  #paying: Promise<void> | undefined;
  #paidAt = 0;

  private constructor(setup: SoakSetup, sites: RestateSites) {
    this.#setup = setup;
    this.#sites = sites;
    this.#keys = new KeyRing(sites.sandbox.cli, sites.standby.cli);
    const watch = (name: string, command: string[], config: string) =>
      new Watched(name, [setup.bin, ...command, '--json', '--config', config], { ...process.env }, setup.log);
    this.#follower = watch('follower', FOLLOW, sites.sandbox.cli.file('vlog-dr.yaml'));
    this.#replicator = watch('replicator', REPLICATE, sites.standby.config);
  }

  static async start(setup: SoakSetup): Promise<RestateSite> {
    const site = new RestateSite(setup, await upRestateSites());
    await site.#keys.create();
    site.#paying = site.#pay();
    onTestFinished(() => site.#stopPaying());
    await site.#follower.start();
    await eventually('a restore point', () => site.#follower.latest('restorePoint') !== undefined);
    await site.#replicator.start();
    return site;
  }

  get processes(): Watched[] {
    return [this.#follower, this.#replicator];
  }

  get storePorts(): number[] {
    return this.#sites.store.ports;
  }

  get disturbances(): Disturbance[] {
    const { store, authority, front, sandbox, standby, startStandby } = this.#sites;
    const pickNode = () => sandbox.names[this.#setup.random.below(sandbox.names.length)];
    return [
      {
        name: 'kill the follower',
        restartsOwnProcess: true,
        mustRaise: ['replicator productionSilent'],
        act: async (untilRaised) => {
          await this.#follower.kill();
          await untilRaised();
          await this.#follower.start();
        },
      },
      { name: 'kill the replicator', restartsOwnProcess: true, act: () => this.#replicator.restart() },
      ...store.listDisturbances({
        mustRaise: ['follower archiveFailing', 'replicator repositoryFailing'],
        mayRaise: [
          ...['repositoryFailing', 'verifyFailing', 'restorePointFailing', 'baseFailing', 'archiveBehind']
            .concat('testRestoreFailing')
            .map((kind) => `follower ${kind}`),
          ...['standbyFailing', 'productionSilent'].map((kind) => `replicator ${kind}`),
        ],
      }),
      { name: "rotate the repository's keys", act: () => this.#keys.rotate() },
      { name: "renew the CA and the standby's certificates", act: () => authority.renew(front.reload) },
      {
        name: 'kill a node',
        mayRaise: NODE_ALARMS,
        act: async () => {
          const name = pickNode();
          await sandbox.cli.must(0, 'sandbox', 'kill', name);
          // The backups are not affected, so it is `assess` that must notice.
          await eventually('the finding', async () => {
            await realClock.sleep(5_000);
            const codes = (await this.#assess()).map(({ code }) => code);
            return codes.includes('SERVER_UNREACHABLE') && codes.includes('METASTORE_DEGRADED');
          });
          await sandbox.cli.must(0, 'sandbox', 'start', name);
        },
      },
      { name: 'replace the oldest node', mayRaise: NODE_ALARMS, act: () => this.#replaceOldestNode() },
      {
        name: "kill the standby's node",
        mustRaise: ['replicator standbyFailing'],
        mayRaise: ['standbyDegraded', 'standbyBehind'].map((kind) => `replicator ${kind}`),
        act: async (untilRaised) => {
          await standby.nodes('kill');
          await untilRaised();
          await startStandby();
        },
      },
    ];
  }

  async findLaggard(since: number): Promise<string | undefined> {
    if (this.#paidAt <= since) return 'no payment was acknowledged';
    if (!(this.#follower.latest('restorePoint').at > since)) return 'there is no new restore point';
    if (!(await this.#follower.isHealthy())) return 'the follower is unhealthy';
    if (!(await this.#replicator.isHealthy())) return 'the replicator is unhealthy';
    const { at } = await this.#sites.standby.ask('standby', 'status');
    if (!(at > since)) return 'the standby is behind';
    return (await this.#assess()).find(({ severity }) => severity === 'critical')?.message;
  }

  async #assess(): Promise<{ code: string; severity: string; message: string }[]> {
    return JSON.parse((await this.#sites.sandbox.cli.run(['assess', '--json'])).stdout).findings;
  }

  /** The nodes' disks and the size of the bases follow the bank, which keeps every payment. */
  async measure(): Promise<Reading[]> {
    const { store, sandbox, standby } = this.#sites;
    const disk = async (name: string, dir: string, slack?: number) => ({
      name: `disk of ${name}: bytes`,
      value: await measureDirectory(dir),
      slack,
    });
    return [
      await disk("the follower's state", sandbox.cli.file('state'), 256 * KIB),
      await disk("the replicator's state", standby.cli.file('state'), 64 * KIB),
      await disk('the standby', standby.cli.file('data')),
      { name: 'standby: untrimmed records', value: await this.#countUntrimmed(), slack: 1_000 },
      { name: 'standby: bytes of registers', value: await measureRegisters(standby.cluster), slack: KIB },
      // Restate deletes its own partition snapshots.
      ...(await store.measure(this.#keys.edits, (kind) =>
        kind.startsWith('east/') ? undefined : findSlack(kind),
      )),
    ];
  }

  async restore(): Promise<void> {
    const { sandbox } = this.#sites;
    await this.#stopPaying();
    await sandbox.bank.drain();
    const stoppedAt = Date.now();
    await eventually(
      'the standby',
      async () => (await this.#sites.standby.ask('standby', 'status')).at > stoppedAt,
    );
    await Promise.all(this.processes.map((one) => one.kill(30_000)));
    await sandbox.cli.must(0, 'backups', 'verify', '--data');
    await sandbox.cli.must(0, 'sandbox', 'wipe', ...sandbox.names);
    const { verdict } = await sandbox.cli.json(0, 'restore', '--to', 'latest', ...APPLY);
    expect(verdict).toBe('proven');
    // Without an allowance, no payment may be missing.
    await sandbox.check();
    this.#setup.log(`restored all ${sandbox.bank.ledger.payments.length} payments`);
  }

  /** The running follower keeps the first addresses, so after three replacements it knows no configured node. */
  async #replaceOldestNode(): Promise<void> {
    const { sandbox } = this.#sites;
    const [oldest] = sandbox.names.toSorted((a, b) => Number(a.slice(1)) - Number(b.slice(1)));
    await sandbox.replace(oldest);
    await eventually('the new node', async () => {
      const { stdout } = await sandbox.cli.run(['repair', '--replace', oldest, '--json']);
      return JSON.parse(stdout).decision === 'apply';
    });
    await sandbox.cli.must(0, 'repair', '--replace', oldest, ...APPLY);
  }

  async #countUntrimmed(): Promise<number> {
    const { cluster, state } = this.#sites.standby;
    const ids = listLoglets(await readChains(cluster)).map(({ logletId }) => logletId);
    const copies = await cluster.copies(urlOf(state.logServers[0].port), ids);
    return sumBy(copies, ({ localTail, trimPoint }) => Number(localTail - trimPoint));
  }

  async #pay(): Promise<void> {
    const { signal } = this.#stopped;
    for (; !signal.aborted; await rest(realClock, PAY_EVERY_MS, signal))
      if ((await this.#sites.sandbox.bank.pay()).outcome === 'acknowledged') this.#paidAt = Date.now();
  }

  async #stopPaying(): Promise<void> {
    this.#stopped.abort();
    await this.#paying;
  }
}

async function measureRegisters({ registers }: GrpcRestateCluster): Promise<number> {
  const values = await Promise.all([NODES, CHAINS, 'vlog_dr_standby'].map((key) => registers.get(key)));
  return sumBy(values, (value) => value?.bytes.length ?? 0);
}

/** A batch is written every 0.7 s, and is deleted with those of its checkpoint. */
function findSlack(kind: string): number {
  return kind.includes('batches') ? 40 : 10;
}
