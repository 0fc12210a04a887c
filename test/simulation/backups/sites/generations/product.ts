import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Options } from '../../../../../src/cli/options.ts';
import { assess as assessCluster } from '../../../../../src/commands/assess/native.ts';
import { backupCommand } from '../../../../../src/commands/backup/command.ts';
import { backupsPruneCommand } from '../../../../../src/commands/backups/prune.ts';
import { backupsVerifyCommand } from '../../../../../src/commands/backups/verify.ts';
import { keysRevokeCommand } from '../../../../../src/commands/keys/revoke.ts';
import { repairCommand } from '../../../../../src/commands/repair/command.ts';
import { restoreCommand } from '../../../../../src/commands/restore/command.ts';
import {
  restorePointCreateCommand,
  restorePointVerifyCommand,
} from '../../../../../src/commands/restore-point/command.ts';
import { parseConfigText } from '../../../../../src/config/parse.ts';
import { isFailure } from '../../../../../src/core/errors.ts';
import type { ClusterId } from '../../../../../src/core/ids.ts';
import { watchDamage } from '../../../../../src/repository/checks/reportDamage.ts';
import { ensureRepositoryIdentity } from '../../../../../src/repository/identity.ts';
import { withInheritance } from '../../../../../src/repository/native/inheritance/view.ts';
import type { Repository } from '../../../../../src/repository/repository.ts';
import { EncryptedRepository } from '../../../../../src/repository/signed/encryptedRepository.ts';
import { SignedRepository } from '../../../../../src/repository/signed/signedRepository.ts';
import { memoryJournal } from '../../../../support/memoryJournal.ts';
import type { SimProcess } from '../../../sim/simProcess.ts';
import type { Site } from '../../site.ts';
import { type Keyring, openAgeKeys, type SigningKey } from './keys.ts';
import { LOCKED_DAYS, type ObjectStore } from './objectStore.ts';

/** The only file of these histories that calls the commands. It runs them as the command line does. */

const COMMANDS = {
  backup: backupCommand,
  'backups prune': backupsPruneCommand,
  'backups verify': backupsVerifyCommand,
  'keys revoke': keysRevokeCommand,
  repair: repairCommand,
  restore: restoreCommand,
  'restore-point create': restorePointCreateCommand,
  'restore-point verify': restorePointVerifyCommand,
};

/** A bucket and the keys with which a site opens it. It serves as the `bucket` of a `Site`. */
export class Access {
  readonly repositoryId = '00000000-0000-4000-8000-0000000000f1';
  readonly store: ObjectStore;
  /** Absent if the repository is neither signed nor encrypted. */
  keys: Keyring | undefined;

  constructor(store: ObjectStore, keys: Keyring | undefined) {
    this.store = store;
    this.keys = keys;
  }

  copy(keys = this.keys): Access {
    return new Access(this.store.copy(), keys);
  }

  async initialize(now: number): Promise<void> {
    await ensureRepositoryIdentity(this.open(), { repositoryId: this.repositoryId, now });
  }

  openDecrypted(): Repository {
    return new EncryptedRepository(this.store.open(), openAgeKeys(this.keys));
  }

  open(): Repository {
    if (this.keys === undefined) return withInheritance(this.store.open());
    const trusted = this.keys.trusted.map(({ key }) => key);
    return withInheritance(new SignedRepository(this.openDecrypted(), { trusted, own: trusted.at(-1) }));
  }
}

export interface Outcome {
  /** Absent if the command ended with an error. */
  readonly exit?: number;
  /** The document that `--json` prints. */
  readonly result?;
  readonly error?;
}

interface Invocation {
  readonly args?: readonly string[];
  /** Its calls to the servers go through the network, so that it can be killed at one of them. */
  readonly process?: SimProcess;
  readonly app?: object;
}

export async function run(
  site: Site,
  verb: keyof typeof COMMANDS,
  values: Record<string, unknown> = {},
  { args = [], process, app }: Invocation = {},
): Promise<Outcome> {
  const tell = (text: () => string) =>
    site.world.story.tell(() => `${site.clusterId.slice(0, 8)}: ${text()}`);
  tell(() => `vlog-dr ${[verb, ...args].join(' ')} ${JSON.stringify(values)}`);
  let result: unknown;
  const out = {
    result: (document: unknown, text: () => string) => {
      result = document;
      tell(text);
    },
    line: (_: unknown, text: string) => tell(() => text),
    table: (head: string[], rows: string[][]) => [head, ...rows].map((row) => row.join(' | ')).join('\n'),
  };
  const { saveDamage, hasOpenedRun, ...created } = createApp(site, process);
  try {
    const deps = { ...created, out, ...app };
    const exit = await COMMANDS[verb](deps as never, args, new Options(values));
    tell(() => `exit ${exit}`);
    return { exit, result };
  } catch (error) {
    if (!isFailure(error)) throw error;
    tell(() => `failed: ${error.message}`);
    if (hasOpenedRun() && process === undefined) site.world.requireNotRefused(error);
    return { error };
  } finally {
    await saveDamage();
  }
}

export function assess(site: Site) {
  return assessCluster(site.open());
}

/** Starts `backup --follow`. `isHealthy` is the answer of its `/health` route. */
export function follow(site: Site, values: Record<string, unknown>) {
  const interrupt = new AbortController();
  let health = () => false;
  const app = {
    signal: interrupt.signal,
    certificates: async () => [],
    serveMetrics: async ({ isHealthy }) => {
      health = isHealthy;
      return { url: 'http://follower', stop: async () => {} };
    },
  };
  const all = { follow: true, data: true, retention: '365d', metricsPort: '1', ...values };
  const ended = run(site, 'backup', all, { app });
  // An exception is thrown by `stop`.
  ended.catch(() => {});
  return {
    isHealthy: () => health(),
    stop: () => {
      interrupt.abort();
      return ended;
    },
  };
}

/** Runs `keys revoke --apply`, which reads the machine's private key from a real file. */
export async function revoke(site: Site, revoked: SigningKey): Promise<Outcome> {
  const { trusted } = site.bucket.keys;
  const dir = mkdtempSync(join(tmpdir(), 'vlog-dr-simulation-'));
  try {
    const file = join(dir, 'key.pem');
    writeFileSync(file, trusted.at(-1).pem, { mode: 0o600 });
    const config = readConfig(site);
    const keys = { trusted: trusted.map(({ key }) => key.text), file };
    const app = {
      anyConfig: async () => ({ ...config, repository: { ...config.repository, keys } }),
      openRepository: async () => site.bucket.openDecrypted(),
    };
    const args = [revoked.key.text];
    return await site.world.scheduler.freeze(run(site, 'keys revoke', { apply: true }, { args, app }));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

function writeConfig({ name, clusterId }: Pick<Site, 'name' | 'clusterId'>): string {
  return JSON.stringify({
    cluster: { name, id: clusterId },
    metaStore: { kind: 'file', dir: '/metastore' },
    logServers: [{ id: 's1', url: 'http://127.0.0.1:1', location: 'r/z/s1' }],
    nodesetSize: 1,
    minNodesetSize: 1,
    repository: { url: 's3://generations' },
  });
}

const DEFAULTS = parseConfigText(
  writeConfig({ name: 'any', clusterId: '00000000-0000-4000-8000-0000000000c1' as ClusterId }),
  'vlog-dr.yaml',
);

function readConfig({ name, clusterId, bucket }: Site) {
  const retention = bucket.store.hasLocks ? { mode: 'governance', days: LOCKED_DAYS } : undefined;
  return { ...DEFAULTS, cluster: { name, id: clusterId }, repository: { ...DEFAULTS.repository, retention } };
}

/** The parts of `App` that these commands use. */
function createApp(site: Site, process: SimProcess | undefined) {
  const opened = site.open(process);
  // A connection records the damage that its command has seen when it is closed.
  const damage = watchDamage(opened.archive.repository);
  const cluster = { ...opened, archive: opened.archive.withRepository(damage.repository) };
  const { clock, random, reporter } = cluster;
  const config = readConfig(site);
  const prompter = { interactive: false };
  const connect = async () => ({ engine: 'native', config, cluster, prompter });
  let hasOpenedRun = false;
  const openRun = async () => {
    hasOpenedRun = true;
    const runId = random.ulid();
    return { runId, journal: memoryJournal({ runId, clock }).journal, finish: async () => {} };
  };
  return {
    clock,
    random,
    reporter,
    prompter,
    saveDamage: () => damage.save(cluster),
    hasOpenedRun: () => hasOpenedRun,
    version: 'simulated',
    flags: { json: false, yes: true },
    signal: new AbortController().signal,
    defer: () => {},
    connect,
    connectAny: connect,
    anyConfig: async () => config,
    readText: async () => writeConfig(site),
    planTarget: () => ({
      cluster: config.cluster,
      hasRepository: true,
      runs: { open: openRun },
      nameMetaStore: () => '/metastore',
      locateMetaStore: async () => {},
      assertOwns: () => {},
      assertChangeable: async () => {},
      compareConfig: async () => ({ warnings: [], tasks: [] }),
      openContext: async (_: unknown, { journal }) => ({
        cluster,
        journal,
        connectAs: async (id: ClusterId) => site.open(process, id),
        adoptClusterId: async (id: ClusterId) => {
          site.clusterId = id;
        },
      }),
    }),
  };
}
