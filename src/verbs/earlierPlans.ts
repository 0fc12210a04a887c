import { decodeLogStep } from '../core/logSteps.ts';
import { upgradePositions } from '../log/wire/earlierReplies.ts';
import type { SavedPlan, UpgradedPlan } from '../plans/file.ts';
import type { Journal } from '../runs/journal.ts';
import type { OpenRun, RunStore } from '../runs/store.ts';

/** Converts the plans and journal results of 0.1.0 to the current format. All values are plain JSON. */

type Json = Readonly<Record<string, unknown>>;

/**
 * Returns `undefined` if the plan is not in a format of an earlier release. The caller validates the result.
 */
export function upgradePlan(plan: Json): UpgradedPlan | undefined {
  switch (plan.kind) {
    case 'rebuild-metastore':
      return upgradeRebuild(plan);
    case 'force-new-cluster': {
      const rebuild = upgradeRebuild(asObject(plan.rebuild));
      return rebuild && { ...rebuild, plan: { ...plan, rebuild: rebuild.plan } };
    }
    case 'repair':
      return 'replace' in plan ? undefined : { plan: upgradeRepair(plan) };
    case 'fence':
      return asObjects(plan.servers).some(({ state }) => state === 'foreign')
        ? { plan: withServerStates(plan) }
        : undefined;
    case 'rebuild-registers':
      return 'plannedAt' in asObject(plan.stated) ? undefined : { plan: upgradeRegisters(plan) };
    case 'end-log':
      return 'forced' in plan ? upgradeForcedEnd(plan) : undefined;
    default:
      return undefined;
  }
}

/** The steps that a run has begun, each with its stored result if it has one. */
export type StepResults = ReadonlyMap<string, unknown>;

/**
 * Converts the result of a finished step of a run that an earlier release began. `plan` is that run's
 * converted plan.
 */
export function upgradeStepResult(step: string, results: StepResults, plan: Json): unknown {
  const result = results.get(step);
  // This step stored only the name of the file with the registers. It now also stores the plan that they
  // belong to.
  if (step === 'keep' && typeof result === 'string') return { plan, keptAs: result };
  // This step stored nothing, because it always installed the chain that had been planned behind the fence.
  const { logId, action } = decodeLogStep(step) ?? {};
  if (action === 'install' && result === undefined) {
    const { logs } = asObject(results.get('observe behind the fence'));
    return asObjects(logs).find((log) => log.logId === logId)?.chain;
  }
  return upgradePlan(asObject(result))?.plan ?? result;
}

/**
 * Whether a step must be skipped because an earlier release, which lacked the step, has already taken the run
 * past it. A rebuild checks its plan before it claims a generation. If that check ran after the claim, it
 * would mistake the run's own generation for another recovery's. The plan is still checked after the fence is
 * raised.
 */
function isPassedStep(step: string, results: StepResults): boolean {
  return step === 'check the plan' && !results.has(step) && results.has('claim generation');
}

/**
 * The plans of 0.1.0 and 0.2.0 describe each unknown fact only in words. This maps the words to codes;
 * the first match counts.
 */
const RELEASED_UNKNOWNS = [
  ['features and locations of the nodes', 'FEATURES'],
  ['the partition table', 'PARTITION_TABLE'],
  ['services and deployments that were registered after', 'SERVICES_SINCE_BACKUP'],
  ['services and deployments', 'SERVICES'],
  ['limits and concurrency rules', 'RULES'],
  ['which nodes hold the state of a partition', 'PARTITION_HOLDERS'],
] as const;

export function releasedUnknownCode(what: string): string | undefined {
  return RELEASED_UNKNOWNS.find(([words]) => what.startsWith(words))?.[1];
}

function upgradeRebuild(plan: Json): UpgradedPlan | undefined {
  const logs = asObjects(plan.logs);
  if (!logs.some((log) => 'otherSides' in log)) return undefined;
  const upgraded = {
    ...withServerStates(plan),
    logs: logs.map(({ otherSides: _, ...log }) => ({ ...log, sides: [] })),
  };
  const forks = logs.flatMap(({ logId, otherSides }) =>
    asObjects(otherSides).map(({ logletId, servers }) => `loglet ${logletId} of log ${logId} on ${servers}`),
  );
  if (forks.length === 0) return { plan: upgraded };
  const reason = `It found a fork and does not say which side to keep. The other side has ${forks.join('; ')}.`;
  return { plan: upgraded, obsolete: { reason, command: 'vlog-dr rebuild-metastore --from-loglets' } };
}

function withServerStates(plan: Json): Json {
  const servers = asObjects(plan.servers).map((server) =>
    server.state === 'foreign' ? { ...server, state: 'other cluster' } : server,
  );
  return { ...plan, servers };
}

/** These plans only healed existing replicas, so the lists of new ones are empty. */
function upgradeRepair(plan: Json): Json {
  const upgradeSegment = (segment: Json): Json => ({
    ...segment,
    copies: asObjects(segment.copies).map((copy) => ({ ...copy, damaged: upgradePositions(copy.damaged) })),
    newCopies: [],
  });
  const logs = asObjects(plan.logs).map((log) => ({
    ...log,
    segments: asObjects(log.segments).map(upgradeSegment),
  }));
  return { ...plan, replace: [], descriptors: [], logs };
}

function upgradeRegisters(plan: Json): Json {
  if (plan.newEtcd === undefined) return plan;
  const newEtcd = asObject(plan.newEtcd);
  const survivors = asObjects(newEtcd.survivors).map(({ isReadable, ...survivor }) =>
    isReadable === true ? { ...survivor, engine: 'etcd' } : survivor,
  );
  return { ...plan, newEtcd: { ...newEtcd, survivors } };
}

/**
 * Converts a plan that gave up nodes for one log at a time. Such a plan could leave a partition stuck behind
 * records that no node holds.
 */
function upgradeForcedEnd({ forced, ...plan }: Json): UpgradedPlan {
  const { lost, otherLogs, ...own } = asObject(forced);
  const nodes = asObjects(lost).map(({ name }) => name);
  const ends = [{ logId: plan.logId, ...own }, ...asObjects(otherLogs)].map(
    ({ logId, tail, possiblyLost }: Json) =>
      `log ${logId} at ${tail} (possibly lost: ` +
      `${asObjects(possiblyLost).map(describeRange).join(', ') || 'nothing'})`,
  );
  const reason =
    `It gives up ${nodes.join(', ') || 'the unreachable nodes'} and ends ${ends.join(' and ')}. ` +
    'Lost nodes are now given up for all logs in one plan.';
  return { plan, obsolete: { reason, command: 'vlog-dr rebuild-metastore --without-silent' } };
}

function describeRange({ from, to }: Json): string {
  return `${from} to ${to ?? 'the end'}`;
}

function asObject(value: unknown): Json {
  return typeof value === 'object' && value !== null ? (value as Json) : {};
}

function asObjects(value: unknown): Json[] {
  return Array.isArray(value) ? value.map(asObject) : [];
}

/**
 * Adapts the journal if an earlier release made the run's plan, because that release may also have begun the
 * run.
 */
export async function journalFor(
  runs: RunStore,
  { earlier }: SavedPlan,
  { journal, runId }: OpenRun,
): Promise<Journal> {
  if (earlier === undefined) return journal;
  const results = new Map<string, unknown>();
  for (const record of (await runs.show(runId)).records)
    if ('step' in record) results.set(record.step, record.type === 'done' ? record.result : undefined);
  const step = async <T>(name: string, run: () => Promise<T>, decode?: (stored: unknown) => T) => {
    if (isPassedStep(name, results)) return undefined as T;
    return await journal.step(name, run, () => decode?.(upgradeStepResult(name, results, earlier.plan)) as T);
  };
  return { runId, step, report: () => journal.report() };
}
