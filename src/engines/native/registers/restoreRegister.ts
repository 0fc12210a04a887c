import { DrError, ignorePortError } from '../../../core/errors.ts';
import type { Position, ServerId } from '../../../core/ids.ts';
import {
  type Chain,
  chainDigest,
  identityOf,
  lastSegment,
  registerState,
} from '../../../core/native/chain.ts';
import { compareGenerations, sameGeneration } from '../../../core/native/generation.ts';
import type { LogletState } from '../../../core/native/logletState.ts';
import { type Holding, listSides } from '../../../core/native/reconstruct/holdings.ts';
import {
  type LogPlan,
  type Rebuild,
  readConsent,
  type WrittenFile,
} from '../../../core/native/reconstruct/rebuild.ts';
import { reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import { contradictionText, inferTail, tailAnswers } from '../../../core/native/tail.ts';
import { isSealQuorum, quorumSystem } from '../../../core/quorum.ts';
import { describeReplies, type Reply, valuesIn } from '../../../log/askAll.ts';
import { openLoglet, storesOf } from '../../../log/loglets/kinds.ts';
import { sealOn } from '../../../log/loglets/stores.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import type { Cluster } from '../cluster.ts';
import { type ExportSummary, heldLines } from '../observe/heldEntries.ts';
import { assertStillSilent } from '../observe/liveness.ts';
import { type ExtraEvidence, observe } from '../observe/observe.ts';
import { isWritable } from './finish.ts';

export interface RebuildInput {
  readonly cluster: Cluster;
  readonly plan: Rebuild;
  /** The MetaStore that receives the chains. */
  readonly into: MetaStore;
  /** The same extra evidence that the plan was made from. */
  readonly extra: ExtraEvidence;
  /** Required if a side of a fork is chosen, because the other side is written to a file. */
  readonly writeLines?: (path: string, lines: AsyncIterable<string>) => Promise<void>;
}

/**
 * Fences the repository and reads the newest snapshot again. Its last loglet must be the one that the plan
 * expects.
 */
export async function fenceRepository({ cluster, plan }: RebuildInput, log: LogPlan): Promise<void> {
  if (cluster.snapshots === undefined)
    throw new DrError('E_REPOSITORY_UNAVAILABLE', {
      message:
        `The proof for log ${log.logId} depends on the repository, but none is configured. ` +
        'Its register was not changed.',
    });
  const servers = plan.servers.flatMap(({ generation }) => generation ?? []);
  const { newest } = await cluster.snapshots.fence(log.logId, plan.generation, servers);
  const listed = newest && 'document' in newest ? newest.document.chain : undefined;
  if (listed !== undefined && lastSegment(listed).logletId === log.segments.at(-1)?.logletId) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message:
      `The repository received a new snapshot of log ${log.logId} before it was fenced. ` +
      "The repository is now fenced; the log's register was not changed.",
  });
}

/** Throws if the chain gives up entries and is not yet installed, and a server has returned since planning. */
export async function assertLossRemains({ cluster, into }: RebuildInput, log: LogPlan): Promise<void> {
  if (log.lastSegment !== 'unsealable' || log.chain === undefined) return;
  const current = await into.get(log.logId);
  if (current !== undefined && sameGeneration(current.generation, log.chain.generation)) return;
  await assertStillSilent(cluster, lastSegment(log.chain), log.segments.at(-1)?.responders ?? []);
}

const MOST_TRIES = 5;

/**
 * Writes the chain into an empty register, or over exactly the value on which the plan was based. Returns the
 * register's new value.
 */
export async function installChain({ into }: RebuildInput, log: LogPlan): Promise<Chain> {
  const { chain: planned } = log;
  if (planned === undefined) throw new Error(`log ${log.logId} is to be installed but has no chain`);
  let chain = planned;
  let expected = log.registerBefore ?? undefined;
  let current: Chain | undefined;
  for (let tries = 0; tries < MOST_TRIES; tries += 1) {
    const reply = await ignorePortError(
      () => into.compareAndSet(log.logId, expected, chain),
      'outcomeUnknown',
    );
    const outcome = reply?.outcome ?? 'unknown';
    if (outcome === 'installed') return chain;
    // The register may hold our own write, if the reply was lost or an earlier run was killed right after
    // writing.
    current = await into.get(log.logId);
    if (current !== undefined && chainDigest(current) === chainDigest(chain)) return chain;
    if (current !== undefined && isContinuation(chain, current)) return chain;
    // A write with an unknown outcome may not have reached the register yet. Retry as long as the register is
    // unchanged.
    if (outcome === 'unknown' && (current && chainDigest(current)) === expected?.digest) continue;
    if (current === undefined || log.renewed !== true || !isTrimOf(planned, current)) break;
    // An earlier run wrote this value and was killed right afterwards.
    if (sameGeneration(current.generation, planned.generation)) return current;
    // Only a trim can change the register after the fence, because a trim writes the register first. The
    // fenced servers refuse its remaining steps.
    const version = planned.version + current.version - (log.registerBefore?.version ?? 0);
    chain = { ...current, generation: planned.generation, version, generationStart: version, frozen: true };
    expected = identityOf(current);
  }
  const held = current === undefined ? 'nothing' : `version ${current.version}`;
  throw new DrError('E_REGISTER_TAKEN', {
    message:
      `The register of log ${log.logId} holds ${held}, ` +
      'which differs from the value that the plan was based on. It was not changed. ' +
      'The servers are fenced, and the last loglet is sealed if the plan included that step.',
    context: { logId: log.logId },
  });
}

/** Only this recovery can begin its generation. Clients may continue its chain as soon as it is written. */
function isContinuation(written: Chain, current: Chain): boolean {
  return (
    sameGeneration(current.generation, written.generation) &&
    current.generationStart === written.generationStart &&
    registerState(current, written) === 'newer'
  );
}

/** Whether the old control plane has changed nothing except the start of the log. */
function isTrimOf({ generation, segments }: Chain, current: Chain): boolean {
  const known = new Set(segments.map(({ logletId }) => logletId));
  return (
    compareGenerations(current.generation, generation) <= 0 &&
    current.segments.every(({ logletId }) => known.has(logletId)) &&
    current.segments.at(-1)?.logletId === segments.at(-1)?.logletId
  );
}

/** Completes a half-finished activation under the new version, without disturbing appends in progress. */
export async function completeActivation(
  { cluster }: RebuildInput,
  chain: Chain,
): Promise<{ chain: Chain; writable: boolean }> {
  const stores = storesOf(lastSegment(chain), cluster.logServers);
  const { copies } = await stores.states();
  if (copies.some((copy) => copy.state.activatedAt === undefined))
    await stores.activate(chain.generation, chain.version);
  return { chain, writable: await isWritable(cluster, chain) };
}

/**
 * Seals the last loglet on every reachable server, infers its tail from the sealed copies, and repairs those
 * copies up to the tail.
 */
export async function sealTip(
  { cluster, plan }: RebuildInput,
  log: LogPlan,
): Promise<{ tail: Position; sealedOn: ServerId[] }> {
  if (log.chain === undefined) throw new Error(`log ${log.logId} has no chain to seal`);
  const segment = lastSegment(log.chain);
  const stores = storesOf(segment, cluster.logServers);
  const { copies } = await openLoglet(segment, cluster.logServers).seal(plan.generation);
  const sealedOn = copies.map((copy) => copy.serverId);
  if (segment.loss !== undefined) {
    await stores.repair(plan.generation, copies, segment.loss.from);
    return { tail: segment.loss.from, sealedOn };
  }
  const answers = tailAnswers(copies);
  const inferred = inferTail(segment, answers);
  if (inferred.kind === 'unsealable')
    throw new DrError('E_PLAN_OUT_OF_DATE', {
      message:
        `Log ${log.logId} was sealable when the plan was made, but too few servers answered now ` +
        `(${sealedOn.join(', ') || 'none'}). It is sealed on those servers; its register was not changed.`,
      hint: 'Bring the other servers back and resume, or plan again.',
    });
  if (inferred.contradiction !== undefined)
    throw new DrError('E_CONTRADICTION', {
      message:
        `${contradictionText(inferred.contradiction, `log ${log.logId}`)} The last loglet is sealed; ` +
        'its register was not changed.',
    });
  await stores.repair(plan.generation, copies, inferred.tail);
  return { tail: inferred.tail, sealedOn };
}

/**
 * Seals the loglets that are not part of the chain, and enforces the plan's conclusions about them. Before a
 * register leaves out a loglet classed as never activated, the loglet must prove to be unactivated and empty,
 * and be sealed on a seal quorum. Otherwise a recovery that overtakes this one could activate it, and the
 * chain that this recovery then wrote would hide its acknowledged entries.
 */
export async function sealOrphans({ cluster, plan }: RebuildInput, log: LogPlan): Promise<void> {
  for (const orphan of log.orphans) {
    const copy = { generation: plan.generation, logletId: orphan.logletId };
    const replies = await sealOn(cluster.logServers, orphan.servers, copy);
    if (orphan.because !== 'never activated') continue;
    const alive = replies.find((reply) => reply.kind === 'yes' && tookAppends(reply.value));
    if (alive !== undefined)
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message:
          `The plan assumed that loglet ${orphan.logletId} was never activated, ` +
          `but it is active on ${alive.serverId}. It is now sealed there; the register was not changed.`,
      });
    if (!isSetAside(replies))
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message:
          `Loglet ${orphan.logletId} is to be left out, but could not be sealed on enough servers: ` +
          `${describeReplies(replies)}. It is sealed on the other servers; the register was not changed.`,
        hint: 'Bring those servers back and resume, or plan again.',
      });
  }
}

/** A server that dropped its copy can no longer activate it. */
function isSetAside(replies: readonly Reply<LogletState>[]): boolean {
  const out = replies.filter(
    (reply) => reply.kind === 'yes' || (reply.kind === 'no' && reply.refusal.code === 'notProvisioned'),
  );
  const descriptor = valuesIn(out)[0]?.descriptor;
  if (descriptor === undefined) return out.length === replies.length;
  const system = quorumSystem(descriptor.durability, descriptor.nodeset);
  return isSealQuorum(system, new Set(out.map(({ serverId }) => serverId)));
}

function tookAppends({ activatedAt, localTail, descriptor }: LogletState): boolean {
  return activatedAt !== undefined || (localTail > descriptor.start && descriptor.restored === undefined);
}

export async function sealOtherSide(
  input: RebuildInput,
  log: LogPlan,
  before: WrittenFile | undefined,
): Promise<WrittenFile> {
  const { cluster, plan } = input;
  for (const { logletId, servers } of setAsideLoglets(log)) {
    const replies = await sealOn(cluster.logServers, servers, { generation: plan.generation, logletId });
    const complaints = describeReplies(replies);
    // Unreachable servers may still accept appends from clients of the other side, until they return and are
    // fenced.
    if (complaints !== '')
      cluster.reporter.warn(
        `Loglet ${logletId}, on the other side of the fork of log ${log.logId}, ` +
          `is not sealed on all servers: ${complaints}. Run \`vlog-dr fence\` when they return.`,
      );
  }
  const observation = await observe(input.cluster, input.extra, input.into);
  const now = reconstructLog(observation, log.logId, readConsent(input.plan));
  const left = leftIn(listSides(now.branching));
  return before !== undefined && isWhole(before, left) ? before : writeOtherSide(input, log, left);
}

function leftIn(sides: LogPlan['sides']): Holding[] {
  return sides.filter(({ kept }) => kept === false).flatMap(({ loglets }) => loglets);
}

function isWhole({ loglets }: WrittenFile, left: readonly Holding[]): boolean {
  const upTo = new Map(loglets.map(({ logletId, to }) => [logletId, to]));
  return left.every(({ logletId, from, to }) => from === to || upTo.get(logletId) === to);
}

export async function writeOtherSide(
  { writeLines, cluster }: RebuildInput,
  { setAsideIn: file, sides }: LogPlan,
  loglets: readonly Holding[] = leftIn(sides),
): Promise<WrittenFile> {
  if (writeLines === undefined || file === undefined)
    throw new Error('a side of a fork was chosen, but there is no file for the other side');
  const written: ExportSummary = { entries: 0, missing: [] };
  await writeLines(file, heldLines(cluster.logServers, loglets, written));
  return { file, ...written, loglets: loglets.map(({ logletId, to }) => ({ logletId, to })) };
}

/** The loglets of the sides that are not kept, except the last common one, which stays in the chain. */
export function setAsideLoglets({ sides, segments }: LogPlan): Holding[] {
  const inChain = new Set(segments.map(({ logletId }) => logletId));
  return leftIn(sides).filter(({ logletId }) => !inChain.has(logletId));
}
