import { applyDismiss, planDismiss } from '../../src/commands/log/dismissal.ts';
import { selectLogs } from '../../src/commands/shared/severalLogs.ts';
import { expandAll } from '../../src/core/consent.ts';
import { backupNow } from '../../src/engines/native/backup/backupChains.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { verify } from '../../src/engines/native/verify/verify.ts';
import type { ChainCache } from '../../src/log/metaStore.ts';
import type { Journal } from '../../src/runs/journal.ts';
import { exportInMemory } from '../support/memory/exports.ts';
import type { Chore } from './chores.ts';
import { admit, chore, fence, reconfigure, repair, seal } from './chores.ts';
import type { Recovery } from './recovery.ts';
import { recover } from './recovery.ts';
import type { SimProcess } from './sim/simProcess.ts';
import type { World } from './sim/world.ts';

/** The operator who types the commands, and the facts that decide whether the operator gives consent. */
export interface Typist {
  readonly name: string;
  readonly metaStore: string;
  readonly chainCache: ChainCache | undefined;
  readonly recoveries: Recovery[];
  readonly consents: boolean;
  readonly oldMetaStoreDestroyed: boolean;
  readonly isolate: (process: SimProcess) => void;
}

/**
 * Runs a command line exactly as it was printed, using the production operations. A printed command that
 * cannot be run is a bug.
 */
export async function typed(world: World, typist: Typist, line: string): Promise<void> {
  const [program, verb, ...rest] = line.split(' ');
  if (program !== 'vlog-dr') throw new Error(`no command: ${line}`);
  const names = rest.filter((word) => !word.startsWith('--'));
  const run = COMMANDS[verb ?? ''];
  if (run === undefined || names.some((name) => name === 'LOG' || name === 'SERVER'))
    throw new Error(`cannot be typed as it is: ${line}`);
  await run(world, typist, { names, flags: new Set(rest.filter((word) => word.startsWith('--'))) });
}

interface Words {
  readonly names: readonly string[];
  readonly flags: ReadonlySet<string>;
}

type Command = (world: World, typist: Typist, words: Words) => Promise<unknown>;

const COMMANDS: Readonly<Record<string, Command>> = {
  'rebuild-metastore': async (world, typist, { flags }) => {
    const { name, metaStore, ...request } = typist;
    const { recovery } = await recover(world, {
      ...request,
      caches: new Map(),
      choosesSides: true,
      repositoryDestroyed: flags.has('--repository-destroyed'),
      operator: name,
      into: metaStore,
    });
    typist.recoveries.push(recovery);
  },
  reconfigure: (world, typist, words) =>
    ofLogs(world, typist, words, 'reconfigure', (work) => reconfigure(work, {})),
  seal: (world, typist, words) => ofLogs(world, typist, words, 'seal', (work) => seal(work, typist.consents)),
  repair: (world, typist, { names: [replace = ''] }) =>
    chore(world, typist, (work) => repair(work, replace.split(',').filter((id) => id !== '') as never)),
  fence: (world, typist) => chore(world, typist, fence),
  admit: (world, typist, { names: [server = ''] }) =>
    chore(world, typist, (work) => admit({ ...work, server: server as never })),
  verify: (world, typist, { names, flags }) =>
    chore(world, typist, ({ cluster }) =>
      verify(cluster, {
        release: flags.has('--apply'),
        acceptLoss: (logs) => expandAll(typist.consents ? names : [], logs),
      }),
    ),
  backup: (world, typist) => chore(world, typist, ({ cluster }) => backUp(cluster)),
  log: (world, typist, { names: [verb, logId = '', logletId = ''] }) =>
    chore(world, typist, ({ cluster, journal }) =>
      verb === 'dismiss'
        ? dismissed(cluster, journal, { logId: logId as never, logletId: logletId as never })
        : exportInMemory(cluster, logId as never, logletId as never),
    ),
  // These commands are read-only.
  doctor: () => Promise.resolve(),
  backups: () => Promise.resolve(),
};

/**
 * Runs the command for each named log in turn, or with `--all` for each log that needs it. In the simulation,
 * each log gets its own journal.
 */
async function ofLogs(
  world: World,
  typist: Typist,
  { names, flags }: Words,
  verb: 'reconfigure' | 'seal',
  run: (work: Chore) => Promise<unknown>,
): Promise<void> {
  let logs: readonly string[] = names;
  if (flags.has('--all'))
    await chore(world, typist, async ({ cluster }) => {
      ({ logs } = await selectLogs(cluster, verb));
    });
  for (const logId of logs) await chore(world, typist, (work) => run({ ...work, logId: logId as never }));
}

async function dismissed(
  cluster: Cluster,
  journal: Journal,
  request: Parameters<typeof planDismiss>[1],
): Promise<void> {
  const plan = await planDismiss(cluster, request);
  if (plan.decision === 'apply') await applyDismiss({ cluster, plan, journal });
}

async function backUp({ snapshots, metaStore, reporter, logServers }: Cluster): Promise<void> {
  if (snapshots === undefined) throw new Error('a backup was proposed where no repository is configured');
  await backupNow({ snapshots, metaStore, reporter, logServers });
}
