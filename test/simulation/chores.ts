import { applyAdmit, observeAdmit } from '../../src/commands/admit/apply.ts';
import { planAdmit } from '../../src/commands/admit/plan.ts';
import { applyFence } from '../../src/commands/fence/apply.ts';
import { planFence } from '../../src/commands/fence/plan.ts';
import { applyReconfigure } from '../../src/commands/reconfigure/apply.ts';
import { planReconfigure } from '../../src/commands/reconfigure/plan.ts';
import { applyRepair } from '../../src/commands/repair/native/apply.ts';
import { planRepair } from '../../src/commands/repair/native/plan.ts';
import { applyRetire, observeRetire } from '../../src/commands/retire/apply.ts';
import { planRetire } from '../../src/commands/retire/plan.ts';
import { applySeal } from '../../src/commands/seal/native/apply.ts';
import { planSeal } from '../../src/commands/seal/native/plan.ts';
import { isPortError } from '../../src/core/errors.ts';
import type { LogId, ServerId } from '../../src/core/ids.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import { observeCluster } from '../../src/engines/native/observe/clusterState.ts';
import { observe } from '../../src/engines/native/observe/observe.ts';
import { observeReconfigure, type RequestedChange } from '../../src/engines/native/reconfigure/observe.ts';
import { observeSeal } from '../../src/engines/native/registers/seal.ts';
import type { ChainCache } from '../../src/log/metaStore.ts';
import { createJournal, type Journal, type JournalRecord } from '../../src/runs/journal.ts';
import type { Rng } from './sim/rng.ts';
import type { SimProcess } from './sim/simProcess.ts';
import type { World } from './sim/world.ts';
import { expected, type Plane, pause } from './workload.ts';

/** One run of a command, in its own process. */
export interface Chore {
  readonly cluster: Cluster;
  readonly journal: Journal;
  readonly logId: LogId;
  readonly server: ServerId;
  readonly rng: Rng;
}

/**
 * Simulates an operator who works alongside the clients. Each command uses the production planner, applies
 * the plan if its decision is `apply`, and may be killed at a random call.
 */
export async function chores(
  world: World,
  plane: Plane,
  { log, count, name }: { readonly log: LogId; readonly count: number; readonly name: string },
): Promise<void> {
  const rng = world.rng(`chores ${name} ${log}`);
  for (let n = 0; n < count && !plane.stopped; n += 1) {
    await pause(world, rng.next() * 500);
    const [what, run] = rng.pick(CHORES);
    // Every proof assumes that no store is admitted to an old control plane without the recovery's knowledge.
    if (run === admit && plane.metaStore === 'metastore' && world.operatorNames.size > 0) continue;
    const process = world.process(`${name}o${n}-${log}`);
    process.isClient = true;
    if (rng.chance(0.2)) process.killAtCall(rng.between(1, 60), rng.chance(0.5));
    const server = rng.pick(world.serverList()).serverId;
    world.story.tell(() => `${process.name} begins: ${what} (${log}, ${server})`);
    const cluster = world.cluster(process, plane.metaStore);
    const done = run({ cluster, journal: journalOf(process), logId: log, server, rng });
    await process.whileAlive(expected(world, () => done.catch(passPortErrors)));
  }
}

/** Runs one operator command without killing it. `metaStore` names the MetaStore that the command uses. */
export async function chore(
  world: World,
  by: {
    readonly name: string;
    readonly metaStore: string;
    readonly chainCache?: ChainCache | undefined;
    readonly isolate: (process: SimProcess) => void;
  },
  work: (chore: Chore) => Promise<unknown>,
): Promise<void> {
  const process = world.process(by.name);
  by.isolate(process);
  const [logId] = world.logIds;
  const [server] = world.serverList();
  if (logId === undefined || server === undefined) throw new Error('an empty world');
  const cluster = world.cluster(process, by.metaStore, by.chainCache);
  const one = {
    cluster,
    journal: journalOf(process),
    logId,
    server: server.serverId,
    rng: world.rng(process.name),
  };
  const error = await expected(world, () => work(one).catch(passPortErrors));
  if (error !== undefined) world.story.tell(() => `${process.name}: ${error.code} ${error.message}`);
}

/** Ignores port errors, which the CLI's top-level error handler would explain. */
function passPortErrors(error: unknown): void {
  if (!isPortError(error)) throw error;
}

function journalOf(process: SimProcess): Journal {
  const records: JournalRecord[] = [];
  return createJournal({
    runId: process.random.ulid(),
    clock: process.clock,
    sink: {
      append: async (record) => {
        if (process.spend() !== 'lives') await new Promise<never>(() => {});
        records.push(record);
      },
    },
  });
}

const identity = ({ clusterId, name }: Cluster) => ({ id: clusterId, name });

function reconfigureSomehow(chore: Chore): Promise<void> {
  const { cluster, server, rng } = chore;
  const request = rng.chance(0.6)
    ? { exclude: [server] }
    : { durability: rng.pick([{ kind: 'all' }, { kind: 'majority' }, cluster.policy.durability] as const) };
  return reconfigure(chore, request);
}

export async function reconfigure({ cluster, journal, logId }: Chore, wish: RequestedChange): Promise<void> {
  const state = await observeReconfigure(cluster, logId, wish);
  const plan = planReconfigure({ cluster: identity(cluster), state, wish });
  if (plan.decision === 'apply') await applyReconfigure({ cluster, plan, journal });
}

export async function seal({ cluster, journal, logId }: Chore, consents = false): Promise<void> {
  const state = await observeSeal(cluster, { logId });
  const consent = { acceptLoss: new Set<LogId>(consents ? [logId] : []), metaStoreDown: false };
  const plan = planSeal({ cluster: identity(cluster), state, consent });
  if (plan.decision === 'apply') await applySeal({ cluster, plan, journal });
}

export async function repair({ cluster, journal }: Chore, replace: readonly ServerId[] = []): Promise<void> {
  const plan = planRepair({ cluster: identity(cluster), observed: await observeCluster(cluster), replace });
  if (plan.decision === 'apply') await applyRepair({ cluster, plan, journal });
}

async function retire({ cluster, journal, server }: Chore): Promise<void> {
  const consent = { acceptLoss: new Set<LogId>(), destroyed: false };
  const plan = planRetire(await observeRetire(cluster, server, consent));
  if (plan.decision === 'apply') await applyRetire({ cluster, plan, journal });
}

export async function fence({ cluster, journal }: Chore): Promise<void> {
  const plan = planFence({ observation: await observe(cluster), clusterName: cluster.name });
  if (plan.decision === 'apply') await applyFence({ cluster, plan, journal });
}

export async function admit({ cluster, journal, server }: Chore): Promise<void> {
  const plan = planAdmit(await observeAdmit(cluster, server));
  if (plan.decision === 'apply') await applyAdmit({ cluster, plan, journal });
}

const CHORES: readonly (readonly [string, (chore: Chore) => Promise<void>])[] = [
  ['reconfigure', reconfigureSomehow],
  ['reconfigure', reconfigureSomehow],
  ['seal', (chore) => seal(chore)],
  ['repair', (chore) => repair(chore)],
  ['repair', (chore) => repair(chore)],
  ['retire', retire],
  ['fence', fence],
  ['admit', admit],
];
