import { cp, rm } from 'node:fs/promises';
import type { Random } from '../../src/system/ports.ts';
import type { CliSandbox } from './cli.ts';
import type { Operator } from './operator.ts';

export interface Cluster {
  readonly logs: number;
  readonly zones: number;
  readonly repository: 'required' | 'best-effort' | undefined;
  readonly isEtcd: boolean;
}

export const SERVERS = ['s1', 's2', 's3', 's4', 's5'];

interface Scene {
  readonly sandbox: CliSandbox;
  readonly operator: Operator;
  readonly cluster: Cluster;
  /** `server` and `log` are chosen at random for this accident. */
  readonly server: string;
  readonly log: string;
  readonly random: Random;
}

interface Accident {
  /** Whether the accident can happen in this cluster. If omitted, the accident is always possible. */
  readonly can?: (cluster: Cluster, operator: Operator) => boolean;
  readonly happen: (scene: Scene) => Promise<unknown>;
}

const hasRepository = ({ repository }: Cluster): boolean => repository !== undefined;

/** The accidents that can happen to a cluster, in any order and any number of times. */
const ACCIDENTS: Readonly<Record<string, Accident>> = {
  'a restart': {
    happen: async ({ sandbox, server }) => {
      await sandbox.must(0, 'sandbox', 'kill', server);
      await sandbox.must(0, 'sandbox', 'start', server);
    },
  },
  'a new disk': {
    happen: async ({ sandbox, server }) => {
      await sandbox.must(0, 'sandbox', 'wipe', server);
      await sandbox.must(0, 'sandbox', 'start', server);
    },
  },
  'two new disks': {
    happen: async ({ sandbox, server, operator, random }) => {
      const servers = [server, one(inService(operator), random)];
      await sandbox.must(0, 'sandbox', 'wipe', ...servers);
      await sandbox.must(0, 'sandbox', 'start', ...servers);
    },
  },
  'a server down until later': {
    happen: ({ sandbox, server }) => sandbox.must(0, 'sandbox', 'kill', server),
  },
  'a server gone for good': {
    can: (_, { known }) => known.gone.size === 0,
    happen: async ({ sandbox, server, operator }) => {
      await sandbox.must(0, 'sandbox', 'wipe', server);
      operator.known.gone.add(server);
    },
  },
  'a zone down until later': {
    can: ({ zones }) => zones > 1,
    happen: ({ sandbox, random }) => sandbox.must(0, 'sandbox', 'kill', '--zone', `z${random.below(3) + 1}`),
  },
  'damaged entries': {
    // The command is refused if the server has no entry of that log.
    happen: ({ sandbox, server, log, random }) =>
      sandbox.run(['sandbox', 'corrupt', server, '--log', log, '--entries', String(random.below(8) + 1)]),
  },
  'a reconfiguration that died': {
    // The command is refused if there is no register, or if too few servers answer.
    happen: ({ sandbox, log }) => sandbox.run(['sandbox', 'strand', '--log', log]),
  },
  'the MetaStore lost': { happen: ({ sandbox }) => sandbox.must(0, 'sandbox', 'lose-metastore') },
  'an old copy of the MetaStore': {
    can: ({ isEtcd }) => !isEtcd,
    happen: ({ sandbox }) => sandbox.must(0, 'sandbox', 'lose-metastore', '--restore-copy'),
  },
  'the majority of the MetaStore lost': {
    can: ({ isEtcd }) => isEtcd,
    happen: async ({ sandbox, operator }) => {
      await sandbox.must(0, 'sandbox', 'lose-metastore', '--keep', '1');
      operator.known.majorityGone = true;
    },
  },
  'the MetaStore down until later': {
    happen: ({ sandbox, cluster }) =>
      sandbox.must(0, 'sandbox', 'kill', ...(cluster.isEtcd ? ['m2', 'm3'] : ['m1'])),
  },
  'the repository gone': {
    can: hasRepository,
    happen: async ({ sandbox, operator, cluster }) => {
      await rm(`${sandbox.dir}.repo`, { recursive: true, force: true });
      operator.known.repositoryGone = cluster.repository;
    },
  },
  'an old copy of the repository': {
    can: hasRepository,
    happen: async ({ sandbox }) => {
      await rm(`${sandbox.dir}.repo`, { recursive: true, force: true });
      await cp(`${sandbox.dir}.repo.old`, `${sandbox.dir}.repo`, { recursive: true });
    },
  },
  'two operators with two plans': {
    happen: async ({ sandbox }) => {
      await sandbox.must(0, 'sandbox', 'lose-metastore');
      const plans = [sandbox.file(`plan-${Date.now()}-a`), sandbox.file(`plan-${Date.now()}-b`)];
      // These commands are refused if the plan needs consent.
      for (const plan of plans)
        await sandbox.run(['rebuild-metastore', '--from-loglets', '--plan-out', plan]);
      for (const plan of plans) await sandbox.run(['apply', plan, '--yes']);
    },
  },
};

/** Copies the MetaStore and the repository, so that a later accident can restore stale versions of them. */
export async function copyAside(sandbox: CliSandbox, { isEtcd, repository }: Cluster): Promise<void> {
  if (!isEtcd) await sandbox.must(0, 'sandbox', 'copy-metastore');
  if (repository === undefined) return;
  await rm(`${sandbox.dir}.repo.old`, { recursive: true, force: true });
  await cp(`${sandbox.dir}.repo`, `${sandbox.dir}.repo.old`, { recursive: true });
}

/** Causes `count` random accidents. After each one, clients append more entries if they can. */
export async function strike(count: number, scene: Omit<Scene, 'server' | 'log'>): Promise<void> {
  const { sandbox, cluster, operator, random } = scene;
  for (let n = 0; n < count; n += 1) {
    const possible = Object.entries(ACCIDENTS).filter(([, { can }]) => can?.(cluster, operator) ?? true);
    const [name, { happen }] = one(possible, random);
    const server = one(inService(operator), random);
    const log = String(random.below(cluster.logs) + 1);
    operator.story.push(`${name.toUpperCase()} (${server}, log ${log})`);
    await happen({ ...scene, server, log });
    await sandbox.run(['sandbox', 'load', '--log', log, '--entries', '9', '--reconfigure-every', '4']);
  }
}

function inService({ known }: Operator): string[] {
  return SERVERS.filter((id) => !known.gone.has(id));
}

function one<T>(all: readonly T[], random: Random): T {
  return all[random.below(all.length)] as T;
}
