import { DrError, isPortError, messageOf, refusal } from '../../../core/errors.ts';
import { describeGeneration } from '../../../core/native/generation.ts';
import type { LogPlan, Rebuild } from '../../../core/native/reconstruct/rebuild.ts';
import { logsText } from '../../../core/text.ts';
import { askAll, describeReplies } from '../../../log/askAll.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { answerTogether } from '../../../system/answerTogether.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import type { RebuildInput } from './restoreRegister.ts';

/**
 * Concurrent logs share their requests to the LogServers and the MetaStore, so this number sets the size of
 * the batches. It also bounds how many logs are sealed without a register if the MetaStore fails during the
 * run.
 */
export const LOGS_REBUILT_AT_A_TIME = 350;

/**
 * Checks that the registers are writable before anything is sealed. Otherwise, if the MetaStore were down,
 * the recovery would take a healthy log down. Each existing register is tested, because it may be damaged or
 * full. One test is enough for all missing registers; it uses the longest chain.
 */
export async function proveRegisters({ logs }: Rebuild, into: MetaStore): Promise<void> {
  const written = logs.filter(({ decision }) => decision === 'install');
  const [missing] = written
    .filter(({ registerBefore }) => registerBefore === null)
    .sort((a, b) => b.segments.length - a.segments.length);
  const proven = written.filter((log) => log.registerBefore !== null || log === missing);
  await TaskPool.each(proven, LOGS_REBUILT_AT_A_TIME, (log) => proveRegister(into, log));
}

async function proveRegister(into: MetaStore, { logId, registerBefore, chain }: LogPlan): Promise<void> {
  await into.proveWritable(logId, chain).catch((error: unknown) => {
    // `corrupt` is reported only after the register has accepted a write, so a damaged register is still
    // writable.
    if (registerBefore !== null || !isPortError(error, 'corrupt')) throw error;
  });
}

/** Keeps the logs in step, although the repository and the MetaStore answer only a few of them at a time. */
export function withBatchedReplies<Input extends RebuildInput>(input: Input): Input {
  const { cluster } = input;
  const into = answerTogether(input.into, ['get', 'compareAndSet', 'proveWritable'], cluster.clock);
  const snapshots = cluster.snapshots?.through((repository) =>
    answerTogether(repository, ['get', 'putIfAbsent'], cluster.clock),
  );
  // Chains are cached only if they are written to the cluster's own MetaStore, so the two must stay the same
  // object.
  const metaStore = input.into === cluster.metaStore ? into : cluster.metaStore;
  return { ...input, into, cluster: { ...cluster, metaStore, ...(snapshots && { snapshots }) } };
}

/**
 * Idempotent. Without a repository there is nowhere to record the claim, but the pair of number and recovery
 * id still orders any two recoveries.
 */
export async function claimGeneration(cluster: Cluster, { generation, logs }: Rebuild): Promise<void> {
  if (cluster.snapshots === undefined) return;
  const claim = await cluster.snapshots.claimGeneration(generation).catch((error: unknown) => {
    // The next rebuild would treat a repository without this generation's claim as an old copy, and could not
    // use it to prove the logs that are left out now.
    const left = logs.filter(({ decision }) => decision === 'left out').map(({ logId }) => logId);
    if (left.length > 0)
      throw refusal('E_REPOSITORY_UNAVAILABLE', {
        message:
          `Could not claim generation ${describeGeneration(generation)} in the repository ` +
          `(${messageOf(error)}), which may be needed later to prove ${logsText(left)}.`,
        cause: error,
      });
    cluster.reporter.warn(
      `Could not claim generation ${describeGeneration(generation)} in the repository ` +
        `(${String(error)}). Fencing the servers does not depend on the claim.`,
    );
    return { outcome: 'claimed' } as const;
  });
  if (claim.outcome === 'claimed') return;
  throw refusal('E_PLAN_OUT_OF_DATE', {
    message: `Another recovery (${claim.by}) has claimed generation ${generation.number}.`,
  });
}

/**
 * Calls `adopt` on every server that answered during planning, and requires all of them to accept. A server
 * that refuses is held by another recovery, and one that has become unreachable could still be used by the
 * old control plane.
 */
export async function raiseFence(cluster: Cluster, plan: Rebuild): Promise<void> {
  const wanted = plan.servers.filter((server) => server.state === 'answered').map((server) => server.id);
  const replies = await askAll(cluster.logServers, wanted, (server) => server.adopt(plan.generation));
  const refused = replies.filter((reply) => reply.kind === 'no' && reply.refusal.code === 'staleGeneration');
  if (refused.length > 0) {
    throw new DrError('E_STALE_GENERATION', {
      message:
        `${describeReplies(refused)}: another recovery has taken over the cluster. Servers that accepted ` +
        `generation ${describeGeneration(plan.generation)} keep it; no log and no register was changed.`,
    });
  }
  const missing = replies.filter((reply) => reply.kind !== 'yes');
  if (missing.length > 0) {
    throw new DrError('E_UNREACHABLE', {
      message:
        `${describeReplies(missing)}: the plan depends on these servers, but they were not fenced. ` +
        'No log and no register was changed, and no append was interrupted.',
      hint: 'Plan again without them, or bring them back and resume.',
    });
  }
}

/**
 * Throws if the MetaStore is down or another recovery has raised its fence, because each further log would be
 * sealed and then get no register.
 */
export async function assertCanContinue(into: MetaStore, log: LogPlan, error: unknown): Promise<void> {
  const isOfLog = isPortError(error) || (error instanceof DrError && !OVERTAKEN.has(error.code));
  if (!isOfLog) throw error;
  await proveRegister(into, log);
}

const OVERTAKEN: ReadonlySet<string> = new Set(['E_STALE_GENERATION', 'E_FENCED']);
