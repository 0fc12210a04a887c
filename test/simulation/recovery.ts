import { applyRebuild } from '../../src/commands/rebuild-metastore/native/apply.ts';
import { planRebuild } from '../../src/commands/rebuild-metastore/native/plan.ts';
import type { RebuildPlan } from '../../src/commands/rebuild-metastore/native/schema.ts';
import { planSchema } from '../../src/commands/rebuild-metastore/native/schema.ts';
import { toJson } from '../../src/core/codec/common.ts';
import { DrError, isPortError, type PortError } from '../../src/core/errors.ts';
import { type LogId, type LogletId, recoveryId } from '../../src/core/ids.ts';
import { type Consent, NO_CONSENT } from '../../src/core/native/reconstruct/consent.ts';
import type { LogResult } from '../../src/core/native/reconstruct/rebuild.ts';
import { type ExtraEvidence, observe } from '../../src/engines/native/observe/observe.ts';
import type { ChainCache } from '../../src/log/metaStore.ts';
import { createJournal, type JournalRecord } from '../../src/runs/journal.ts';
import type { SimProcess } from './sim/simProcess.ts';
import type { World } from './sim/world.ts';
import type { Caches } from './workload.ts';

/** The record of one run of the recovery command. */
export interface Recovery {
  readonly operator: string;
  readonly into: string;
  readonly plannedAt: number;
  plan?: RebuildPlan;
  /** The plan that was made again after the fence, and when its observation began. */
  fencedPlan?: RebuildPlan;
  fencedAt?: number;
  results?: readonly LogResult[];
  error?: DrError | PortError;
  killed: boolean;
  finishedAt?: number;
}

export interface RecoveryRequest {
  readonly operator: string;
  readonly into: string;
  /** Given with `--from-caches`. */
  readonly caches: Caches;
  readonly chainCache?: ChainCache | undefined;
  readonly consents: boolean;
  /** Nothing can write to the old register any more. */
  readonly oldMetaStoreDestroyed: boolean;
  /** If a log is forked, one side is kept and the other is written to a file. */
  readonly choosesSides?: boolean;
  readonly repositoryDestroyed?: boolean;
  /** The plan is made and not applied. */
  readonly planOnly?: boolean;
  readonly killAt?: { readonly call: number; readonly lastHappens: boolean };
  /** The run that was killed, to be resumed. */
  readonly resume?: Started;
  /**
   * Called with the new process before it does anything, to cut it off from the servers that it must not
   * reach.
   */
  readonly isolate: (process: SimProcess) => void;
}

/** The state that a killed run leaves on the operator's disk. */
export interface Started {
  readonly plan: RebuildPlan;
  readonly records: JournalRecord[];
  readonly extra: ExtraEvidence;
}

/** Observes, plans and applies with the production code, in a process that can be killed. */
export async function recover(
  world: World,
  request: RecoveryRequest,
): Promise<{ recovery: Recovery; started?: Started }> {
  const process = world.process(request.operator);
  request.isolate(process);
  if (request.killAt !== undefined) process.killAtCall(request.killAt.call, request.killAt.lastHappens);
  const recovery: Recovery = {
    operator: process.name,
    into: request.into,
    plannedAt: world.scheduler.elapsed,
    killed: false,
  };
  const box: { started?: Started } = {};
  const outcome = await process.whileAlive(
    attempt(world, process, request, recovery, box).then(() => 'done' as const),
  );
  recovery.killed = outcome === 'died';
  recovery.finishedAt = world.scheduler.elapsed;
  world.story.tell(() => `${process.name} ${describe(recovery)}`);
  return { recovery, ...(box.started && { started: box.started }) };
}

function describe(recovery: Recovery): string {
  const verdicts = recovery.plan?.logs.map(
    (log) => `${log.logId} ${log.verdict} ${log.decision} (${log.lastSegment}, ${log.endProof})`,
  );
  const end = recovery.killed
    ? 'was killed'
    : recovery.error === undefined
      ? 'is done'
      : `failed: ${recovery.error.message}`;
  return `${end}; ${verdicts?.join('; ') ?? 'no plan'}`;
}

async function attempt(
  world: World,
  process: SimProcess,
  request: RecoveryRequest,
  recovery: Recovery,
  box: { started?: Started },
): Promise<void> {
  const cluster = world.cluster(process, request.into, request.chainCache);
  const into = cluster.metaStore;
  try {
    const started = request.resume ?? (await plan(world, process, request));
    recovery.plan = started.plan;
    box.started = started;
    if (request.planOnly || started.plan.logs.some((log) => log.decision === 'refuse')) return;
    if (started.plan.logs.every((log) => log.decision !== 'install')) return;
    const journal = createJournal({
      runId: process.random.ulid(),
      clock: process.clock,
      earlier: [...started.records],
      sink: { append: (record) => written(process, started.records, record, recovery, world) },
    });
    try {
      recovery.results = await applyRebuild({
        cluster,
        into,
        plan: started.plan,
        extra: started.extra,
        journal,
        writeLines: (file, lines) => world.setAside(file, lines),
      });
    } finally {
      recovery.fencedPlan = fencedPlanIn(started.records) ?? started.plan;
    }
  } catch (error) {
    // The CLI's top-level error handler would explain a port error, so it is not a bug.
    if (!(error instanceof DrError) && !isPortError(error)) throw error;
    recovery.error = error;
  }
}

async function plan(world: World, process: SimProcess, wish: RecoveryRequest): Promise<Started> {
  const cluster = world.cluster(process, wish.into, wish.chainCache);
  const extra: ExtraEvidence = {
    caches: [...wish.caches.values()].map((chain) => ({ source: 'cache', name: 'a cache', chain })),
  };
  const from = world.scheduler.elapsed;
  const observation = await observe(cluster, extra, cluster.metaStore);
  const id = recoveryId(process.random.ulid());
  const make = (consent: Consent): RebuildPlan =>
    planRebuild({ observation, clusterName: cluster.name, consent, recoveryId: id });
  const refused = make(NO_CONSENT);
  world.observations.push({ from, observation, plan: refused });
  const asksFor = refused.logs.some((log) => log.needs.length > 0);
  const isTold = wish.repositoryDestroyed === true;
  const consented = (wish.consents && asksFor) || isTold ? make(consentFor(refused, wish)) : refused;
  return { plan: withSides(world, consented, { wish, make }), records: [], extra };
}

/** A side of one fork may be forked again. */
const MOST_CHOICES = 4;

/**
 * Keeps a random side of every fork, because nothing on the servers shows which side the applications relied
 * on.
 */
function withSides(
  world: World,
  forked: RebuildPlan,
  { wish, make }: { readonly wish: RecoveryRequest; readonly make: (consent: Consent) => RebuildPlan },
): RebuildPlan {
  if (wish.choosesSides !== true) return forked;
  const rng = world.rng(`sides ${world.scheduler.elapsed}`);
  const chosenSides = new Map<LogId, LogletId>();
  let plan = forked;
  for (let choices = 0; choices < MOST_CHOICES; choices += 1) {
    const open = plan.logs.flatMap(({ logId, sides }) => {
      const undecided = sides.filter(({ kept }) => kept === undefined);
      return undecided.length === 0 ? [] : [{ logId, undecided }];
    });
    if (open.length === 0) break;
    for (const { logId, undecided } of open) chosenSides.set(logId, rng.pick(undecided).logletId);
    world.story.tell(() => `keeps ${[...chosenSides].map((side) => side.join('=')).join(', ')}`);
    const chosen = make({ ...NO_CONSENT, chosenSides });
    plan = make({ ...(wish.consents ? consentFor(chosen, wish) : NO_CONSENT), chosenSides });
  }
  return plan;
}

/** Builds the consent of an operator who asserts only what is true. */
function consentFor(refused: RebuildPlan, request: RecoveryRequest): Consent {
  const named = (flag: string): Set<LogId> =>
    new Set(
      refused.logs
        .filter((log) => request.consents && log.needs.some((need) => need.startsWith(flag)))
        .map((log) => log.logId),
    );
  return {
    acceptLoss: named('--accept-loss'),
    acceptUnproven: named('--accept-unproven'),
    oldMetaStoreDestroyed: request.oldMetaStoreDestroyed,
    repositoryDestroyed: request.repositoryDestroyed ?? false,
  };
}

/** A journal write counts as a call too, so the run can be killed before or after the record is durable. */
async function written(
  process: SimProcess,
  records: JournalRecord[],
  record: JournalRecord,
  recovery: Recovery,
  world: World,
): Promise<void> {
  const spent = process.spend();
  if (spent !== 'dead') records.push(JSON.parse(toJson(record)) as JournalRecord);
  if (record.type === 'begin' && record.step === 'observe behind the fence')
    recovery.fencedAt = world.scheduler.elapsed;
  if (spent !== 'lives') await new Promise<never>(() => {});
}

function fencedPlanIn(records: readonly JournalRecord[]): RebuildPlan | undefined {
  const done = records.find((record) => record.type === 'done' && record.step === 'observe behind the fence');
  return done?.type === 'done' ? planSchema.parse(done.result) : undefined;
}
