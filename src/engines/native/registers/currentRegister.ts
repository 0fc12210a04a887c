import { jsonBytes } from '../../../core/codec/plainSize.ts';
import { DrError, type Effect, refusal } from '../../../core/errors.ts';
import type { Observation } from '../../../core/evidence.ts';
import { agreesWithEvidence, outdated } from '../../../core/findings/native/outdated.ts';
import type { LogId } from '../../../core/ids.ts';
import { type Chain, chainDigest } from '../../../core/native/chain.ts';
import { NO_CONSENT } from '../../../core/native/reconstruct/consent.ts';
import { chainsOf } from '../../../core/native/reconstruct/order.ts';
import { reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import { assertRoom, measureRegister } from '../../../core/native/registerSize.ts';
import { listSettledLoglets } from '../../../core/native/settledLoglets.ts';
import { replaceChain } from '../../../log/client/reconfigure/install.ts';
import { type Cluster, logContext, requireRegister } from '../cluster.ts';
import { observe } from '../observe/observe.ts';
import { snapshotChain } from './finish.ts';

/**
 * Returns the register's chain for a caller that will base a change on it. The chain is first checked against
 * what the servers, the repository and this machine know of the log, because a segment built on an outdated
 * chain hides acknowledged entries.
 */
export async function currentRegister(cluster: Cluster, logId: LogId): Promise<Chain> {
  return await assertNotOutdated(cluster, await requireRegister(cluster, logId));
}

async function assertNotOutdated(cluster: Cluster, chain: Chain): Promise<Chain> {
  const { logId } = chain;
  const seen = await observe(cluster, { only: logId });
  if (findProblem(chain, seen) === undefined) return chain;
  // Another client may have changed the chain between the two reads. If the register is still older when it
  // is read after the evidence, it has gone backwards.
  const again = await requireRegister(cluster, logId);
  const problem = findProblem(again, seen);
  if (problem !== undefined) throw problem;
  return again;
}

/**
 * Like `currentRegister`, for a caller that will only add a segment. If the chain is long, its settled loglets
 * are examined only when the other evidence gives a reason.
 */
export async function registerToExtend(cluster: Cluster, logId: LogId): Promise<Chain> {
  return await assertExtendable(cluster, await requireRegister(cluster, logId));
}

/** Like `registerToExtend`, but does not examine a long chain again that has only just passed the check. */
export async function registerToExtendAgain(cluster: Cluster, logId: LogId): Promise<Chain> {
  const chain = await requireRegister(cluster, logId);
  const passed = lastPassed.get(cluster.metaStore);
  const ageMs = passed?.digest === chainDigest(chain) ? cluster.clock.now() - passed.at : -1;
  return ageMs >= 0 && ageMs < PASSED_FOR_MS ? chain : await assertExtendable(cluster, chain);
}

/** This covers a plan that is applied at once, but not one that an operator has reviewed. */
const PASSED_FOR_MS = 2_000;
const lastPassed = new WeakMap<Cluster['metaStore'], { readonly digest: string; readonly at: number }>();

async function assertExtendable(cluster: Cluster, chain: Chain): Promise<Chain> {
  const { logId } = chain;
  const except = listSettledLoglets(chain);
  if (except.length === 0) return await assertNotOutdated(cluster, chain);
  const at = cluster.clock.now();
  lastPassed.delete(cluster.metaStore);
  if (!agreesWithEvidence(chain, await observe(cluster, { only: logId, except })))
    return await currentRegister(cluster, logId);
  lastPassed.set(cluster.metaStore, { digest: chainDigest(chain), at });
  return chain;
}

/**
 * Runs the same check for many logs with one observation: the given logs, or all that have a register. Forks
 * are left to the caller, which may continue with the other logs, unless `refusesForks` is set.
 */
export async function assertCurrent(
  cluster: Cluster,
  {
    logs,
    seen,
    refusesForks = false,
  }: { readonly logs?: readonly LogId[]; readonly seen?: Observation; readonly refusesForks?: boolean } = {},
): Promise<void> {
  const observation = seen ?? (await observe(cluster, { useRepository: false }));
  for (const { logId, chain } of observation.registers) {
    if (logs?.includes(logId) === false) continue;
    const problem = findProblem(chain, observation);
    if (problem !== undefined && (refusesForks || problem.code !== 'E_FORK'))
      await currentRegister(cluster, logId);
  }
}

function findProblem(chain: Chain, seen: Observation): DrError | undefined {
  const { logId } = chain;
  // Use only this log's chains. Sorting all chains again for each log would take minutes for a thousand logs.
  const others = chainsOf(seen, logId).filter(({ source }) => source !== 'register');
  const observation: Observation = {
    ...seen,
    chains: [...others, { source: 'register', name: 'the register', chain }],
    registers: [{ logId, chain }],
  };
  const rebuilt = reconstructLog(observation, logId, NO_CONSENT);
  const context = { logId, registerVersion: chain.version };
  const fork = rebuilt.problems.find(({ kind }) => kind === 'fork');
  if (fork !== undefined) return refusal('E_FORK', { message: `Log ${logId}: ${fork.message}`, context });
  const found = outdated(chain, observation, rebuilt);
  if (found === undefined) return undefined;
  const code = found.how === 'older' ? 'E_STALE_REGISTER' : 'E_STALE_GENERATION';
  return refusal(code, { message: found.message, context });
}

/** The limit on lost compare-and-set races. Each lost race means that another client made progress. */
const MAX_ROUNDS = 16;

/**
 * Replaces a log's chain with the result of `next`, by compare-and-set, and backs up the new version. `next`
 * returns `undefined` if no change is needed. `effect` describes, for error messages, the state that remains
 * if nothing could be written.
 */
export async function changeChain(
  cluster: Cluster,
  logId: LogId,
  { effect, next }: { readonly effect: Effect; readonly next: (chain: Chain) => Chain | undefined },
): Promise<Chain> {
  const ctx = logContext(cluster, logId);
  const { registerLimit } = cluster.metaStore.description;
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const chain = await requireRegister(cluster, logId);
    const changed = next(chain);
    // Take the snapshot even if nothing changes, because a killed run may not have reached that step.
    if (changed === undefined) {
      await snapshotChain(cluster, chain);
      return chain;
    }
    const to = { ...changed, version: chain.version + 1 };
    // Do not let this change use the space that is reserved for the next reconfiguration.
    if (measureRegister(to, registerLimit)?.isFull && jsonBytes(to) > jsonBytes(chain))
      assertRoom(to, registerLimit, effect);
    const { installed, current } = await replaceChain(ctx, { from: chain, to, effect });
    await ctx.view.learn(current);
    if (!installed) continue;
    await snapshotChain(cluster, current, { before: chain });
    return current;
  }
  throw new DrError('E_OUTCOME_UNKNOWN', {
    message: `The chain of log ${logId} kept changing.`,
    effect,
    hint: 'Resume the run.',
  });
}
