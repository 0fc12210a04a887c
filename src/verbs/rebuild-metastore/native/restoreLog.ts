import { type Chain, chainDigest, identityOf, lastSegment } from '../../../core/chain.ts';
import { chainSchema } from '../../../core/codec/shapes.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import { compareGenerations, sameGeneration } from '../../../core/generation.ts';
import type { LogId, Position, ServerId } from '../../../core/ids.ts';
import type { LogletState } from '../../../core/logletState.ts';
import { isSealQuorum, quorumSystem } from '../../../core/quorum.ts';
import { type Holding, sidesOf } from '../../../core/reconstruct/holdings.ts';
import { reconstructLog } from '../../../core/reconstruct/reconstruct.ts';
import { type Contradiction, contradictionText, inferTail, tailAnswer } from '../../../core/tail.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import {
  awaitsSnapshot,
  extendLog,
  isWritable,
  releaseLog,
  snapshotChain,
} from '../../../engines/native/finish.ts';
import { heldLines, type Written } from '../../../engines/native/heldEntries.ts';
import { type ExtraEvidence, observe } from '../../../engines/native/observe.ts';
import { describeReplies, type Reply } from '../../../log/client/askAll.ts';
import { sealOn } from '../../../log/client/loglets/loglet.ts';
import { logletOf } from '../../../log/client/loglets/loglets.ts';
import type { MetaStore } from '../../../log/MetaStore.ts';
import type { WriteLines } from '../../../plans/flow.ts';
import type { Journal } from '../../../plans/runs/journal.ts';
import { consentOf } from './consent.ts';
import {
  extendedStepSchema,
  type LogPlan,
  type RebuildPlan,
  type RestoredLog,
  sealedStepSchema,
  type WrittenFile,
  writtenFileSchema,
} from './schema.ts';

/**
 * One log, behind the fence. Every step is idempotent, and checks again what it rests on:
 *
 *   fence the repository   where the proof rests on it: from then on no slower writer can activate a successor.
 *   seal, set aside        what was concluded of the last loglet and of orphans is made true before it is used.
 *   the other side         of a fork is sealed, and its file completed.
 *   install                compare-and-set over exactly the value that was planned on: an old register, or an old
 *                          control plane that wrote meanwhile, is never overwritten. A register that was right is taken
 *                          as it is by then.
 *   snapshot               before the activation that it guards.
 *   activate | extend      the log takes appends again.
 *   verify                 read back, then trim and collection are allowed again.
 */
export async function restoreLog(
  input: ApplyInput,
  log: LogPlan,
  written?: WrittenFile,
): Promise<RestoredLog> {
  const { cluster, into, journal } = input;
  const { chain: planned } = log;
  if (planned === undefined) throw new Error(`log ${log.logId} is to be installed and has no chain`);
  const step = (name: string): string => `log ${log.logId}: ${name}`;
  if (log.endProof === 'repository fence')
    await journal.step(step('fence the repository'), () => fenceRepository(input, log));
  if (log.lastSegment !== 'active')
    await journal.step(step('seal'), () => sealTip(input, log), sealedStepSchema.parse);
  const otherSide =
    log.setAsideIn === undefined
      ? undefined
      : await journal.step(
          step('seal the other side'),
          () => sealOtherSide(input, log, written),
          writtenFileSchema.parse,
        );
  if (log.orphans.length > 0) await journal.step(step('set aside'), () => setAside(input, log));
  const chain = await journal.step(step('install'), () => install(input, log, planned), chainSchema.parse);
  await journal.step(step('snapshot'), async () => {
    const isAwaited = log.lastSegment === 'active' && (await awaitsSnapshot(cluster, chain));
    await snapshotChain(cluster, chain, { isAwaited });
  });
  const extended =
    log.lastSegment === 'active' && log.extend !== true
      ? await journal.step(step('activate'), () => activate(input, chain), extendedStepSchema.parse)
      : await journal.step(step('extend'), () => extendLog(cluster, into, chain), extendedStepSchema.parse);
  const released = await journal.step(
    step('verify'),
    () => releaseLog(cluster, into, extended.chain),
    chainSchema.parse,
  );
  return {
    logId: log.logId,
    verdict: log.verdict,
    version: released.version,
    segments: released.segments.length,
    tail: lastSegment(released).start,
    writable: extended.writable,
    ...(otherSide && { otherSide }),
  };
}

/** The newest snapshot, read again behind the repository's fence, must be the one that was planned on. */
async function fenceRepository({ cluster, plan }: ApplyInput, log: LogPlan): Promise<void> {
  if (cluster.snapshots === undefined)
    throw new DrError('E_REPOSITORY_UNAVAILABLE', {
      message: `The proof for log ${log.logId} rests on the repository, and none is configured. Its register was not changed.`,
    });
  const servers = plan.servers.flatMap((server) =>
    server.generation === undefined ? [] : [server.generation],
  );
  const { newest } = await cluster.snapshots.fence(log.logId, plan.generation, servers);
  const listed = newest && 'document' in newest ? newest.document.chain : undefined;
  if (listed !== undefined && lastSegment(listed).logletId === log.segments.at(-1)?.logletId) return;
  throw new DrError('E_PLAN_OUT_OF_DATE', {
    message: `The repository got another snapshot of log ${log.logId} before it was fenced. It is fenced now; its register was not changed.`,
  });
}

const MOST_TRIES = 5;

/** Into an empty register, or over exactly the value that the plan was made from. Answers with what it holds now. */
async function install({ into }: ApplyInput, log: LogPlan, planned: Chain): Promise<Chain> {
  let chain = planned;
  let expected = log.registerBefore ?? undefined;
  let current: Chain | undefined;
  for (let tries = 0; tries < MOST_TRIES; tries += 1) {
    const { outcome } = await into.compareAndSet(log.logId, expected, chain).catch((error: unknown) => {
      if (isPortError(error, 'outcomeUnknown')) return { outcome: 'unknown' as const };
      throw error;
    });
    if (outcome === 'installed') return chain;
    // Our own write may be what is there: a lost reply, or a run that was killed right after it.
    current = await into.get(log.logId);
    if (current !== undefined && chainDigest(current) === chainDigest(chain)) return chain;
    // A write whose answer was lost may not have come to the register yet: as long as nothing else did, it is tried again.
    if (outcome === 'unknown' && (current && chainDigest(current)) === expected?.digest) continue;
    if (current === undefined || log.renewed !== true || !isTrimOf(planned, current)) break;
    // A run that was killed right after it wrote this.
    if (sameGeneration(current.generation, planned.generation)) return current;
    // Nobody but a trim gets past the fence: its register moves first, and the servers refuse the rest.
    const version = planned.version + current.version - (log.registerBefore?.version ?? 0);
    chain = { ...current, generation: planned.generation, version, generationStart: version, frozen: true };
    expected = identityOf(current);
  }
  throw new DrError('E_REGISTER_TAKEN', {
    message: `The register of log ${log.logId} holds ${current === undefined ? 'nothing' : `version ${current.version}`}, not what the plan was made from. It was left alone; the servers are fenced and the last loglet is sealed if the plan said so.`,
    context: { logId: log.logId },
  });
}

/** Whether the old control plane has changed nothing but where the log begins. */
function isTrimOf({ generation, segments }: Chain, current: Chain): boolean {
  const known = new Set(segments.map(({ logletId }) => logletId));
  return (
    compareGenerations(current.generation, generation) <= 0 &&
    current.segments.every(({ logletId }) => known.has(logletId)) &&
    current.segments.at(-1)?.logletId === segments.at(-1)?.logletId
  );
}

/** Completes an activation that was left half done, under the new version. Appends that go on are not touched. */
async function activate({ cluster }: ApplyInput, chain: Chain): Promise<{ chain: Chain; writable: boolean }> {
  const loglet = logletOf(lastSegment(chain), cluster.logServers);
  const { copies } = await loglet.states();
  if (copies.some((copy) => copy.state.activatedAt === undefined))
    await loglet.activate(chain.generation, chain.version);
  return { chain, writable: await isWritable(cluster, chain) };
}

export interface ApplyInput {
  readonly cluster: Cluster;
  /** The MetaStore that receives the chains. */
  readonly into: MetaStore;
  readonly plan: RebuildPlan;
  /** The same extra evidence that the plan was made from. */
  readonly extra: ExtraEvidence;
  readonly journal: Journal;
  /** Needed where a side of a fork is chosen: the other one goes into a file. */
  readonly writeLines?: WriteLines;
}

/** Seals the last loglet on everybody who answers, infers its tail from the sealed copies, and completes it on them. */
async function sealTip(
  { cluster, plan }: ApplyInput,
  log: LogPlan,
): Promise<{ tail: Position; sealedOn: ServerId[] }> {
  if (log.chain === undefined) throw new Error(`log ${log.logId} has no chain to seal`);
  const segment = lastSegment(log.chain);
  const loglet = logletOf(segment, cluster.logServers);
  const { copies } = await loglet.seal(plan.generation);
  const sealedOn = copies.map((copy) => copy.serverId);
  if (segment.loss !== undefined) {
    await loglet.repair(plan.generation, copies, segment.loss.from);
    return { tail: segment.loss.from, sealedOn };
  }
  const answers = copies.map(({ serverId, state }) => tailAnswer(serverId, state));
  const inferred = inferTail(segment, answers);
  if (inferred.kind === 'unsealable') throw noLongerSealable(log, sealedOn);
  if (inferred.contradiction !== undefined) throw lossProven(log, inferred.contradiction);
  await loglet.repair(plan.generation, copies, inferred.tail);
  return { tail: inferred.tail, sealedOn };
}

function noLongerSealable(log: LogPlan, sealedOn: readonly ServerId[]): DrError {
  return new DrError('E_PLAN_OUT_OF_DATE', {
    message: `Log ${log.logId} was sealable when it was planned; now only ${sealedOn.join(', ') || 'nobody'} answered. It is sealed there; its register was not changed.`,
    hint: 'Bring the others back and resume, or plan again.',
  });
}

function lossProven(log: LogPlan, gap: Contradiction): DrError {
  return new DrError('E_CONTRADICTION', {
    message: `${contradictionText(gap, `log ${log.logId}`)} The last loglet is sealed; its register was not changed.`,
  });
}

/**
 * Seals what is not part of the chain, and makes true what was concluded of it: a loglet that was called never
 * activated must turn out unactivated and empty, and be sealed on a seal quorum, before a register leaves it out. Else
 * a recovery that overtakes this one may activate it, and what this one then wrote would hide what it acknowledges.
 */
async function setAside({ cluster, plan }: ApplyInput, log: LogPlan): Promise<void> {
  for (const orphan of log.orphans) {
    const copy = { generation: plan.generation, logletId: orphan.logletId };
    const replies = await sealOn(cluster.logServers, orphan.servers, copy);
    if (orphan.because !== 'never activated') continue;
    const alive = replies.find((reply) => reply.said === 'yes' && tookAppends(reply.value));
    if (alive !== undefined)
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message: `Loglet ${orphan.logletId} was planned as never activated and turned out active on ${alive.serverId}. It is sealed there; its register was not changed.`,
      });
    if (!isSetAside(replies))
      throw new DrError('E_PLAN_OUT_OF_DATE', {
        message: `Loglet ${orphan.logletId} is to be left out, and could not be sealed for good: ${describeReplies(replies)}. It is sealed on the others; its register was not changed.`,
        hint: 'Bring them back and resume, or plan again.',
      });
  }
}

/** A server that dropped its copy cannot activate it any more. */
function isSetAside(replies: readonly Reply<LogletState>[]): boolean {
  const out = replies.filter(
    (reply) => reply.said === 'yes' || (reply.said === 'no' && reply.refusal.code === 'notProvisioned'),
  );
  const sealed = out.flatMap((reply) => (reply.said === 'yes' ? [reply.value.descriptor] : []));
  const [descriptor] = sealed;
  if (descriptor === undefined) return out.length === replies.length;
  const system = quorumSystem(descriptor.durability, descriptor.nodeset);
  return isSealQuorum(system, new Set(out.map(({ serverId }) => serverId)));
}

function tookAppends(state: LogletState): boolean {
  return state.activatedAt !== undefined || state.localTail > state.descriptor.start;
}

/**
 * The sides of a fork that are not kept (protocol §5). The order, and what it survives:
 *
 *   1. write   their entries to a file, before anything is changed: where that fails, nothing has happened.
 *   2. seal    behind the fence: from then on they take no appends.
 *   3. write   the file again if they took entries since, before a register leaves them out.
 *
 * Nothing of them is deleted. The file's name belongs to this plan alone, so a run that was killed writes it again.
 */
export async function writeOtherSides(input: ApplyInput): Promise<ReadonlyMap<LogId, WrittenFile>> {
  const files = new Map<LogId, WrittenFile>();
  for (const log of input.plan.logs) {
    if (log.setAsideIn === undefined) continue;
    const step = `log ${log.logId}: write the other side to a file`;
    const run = () => write(input, log, leftIn(log.sides));
    files.set(log.logId, await input.journal.step(step, run, writtenFileSchema.parse));
  }
  return files;
}

async function sealOtherSide(
  input: ApplyInput,
  log: LogPlan,
  before: WrittenFile | undefined,
): Promise<WrittenFile> {
  const inChain = new Set(log.segments.map(({ logletId }) => logletId));
  for (const holding of leftIn(log.sides))
    if (!inChain.has(holding.logletId)) await seal(input, log.logId, holding);
  const now = reconstructLog(
    await observe(input.cluster, input.extra, input.into),
    log.logId,
    consentOf(input.plan),
  );
  const left = leftIn(sidesOf(now.branching));
  return before !== undefined && isWhole(before, left) ? before : write(input, log, left);
}

function leftIn(sides: RebuildPlan['logs'][number]['sides']): Holding[] {
  return sides.filter(({ kept }) => kept === false).flatMap(({ loglets }) => loglets);
}

function isWhole({ loglets }: WrittenFile, left: readonly Holding[]): boolean {
  const upTo = new Map(loglets.map(({ logletId, to }) => [logletId, to]));
  return left.every(({ logletId, from, to }) => from === to || upTo.get(logletId) === to);
}

async function write(
  { writeLines, cluster }: ApplyInput,
  { setAsideIn: file }: LogPlan,
  loglets: readonly Holding[],
): Promise<WrittenFile> {
  if (writeLines === undefined || file === undefined)
    throw new Error('a side of a fork was chosen, and there is nowhere to write the other one');
  const written: Written = { entries: 0, missing: [] };
  await writeLines(file, heldLines(cluster.logServers, loglets, written));
  return { file, ...written, loglets: loglets.map(({ logletId, to }) => ({ logletId, to })) };
}

/** Those that do not answer may still take appends for clients of the other side, until they return and are fenced. */
async function seal(
  { cluster, plan }: ApplyInput,
  logId: LogId,
  { logletId, servers }: Holding,
): Promise<void> {
  const replies = await sealOn(cluster.logServers, servers, { generation: plan.generation, logletId });
  const complaints = describeReplies(replies);
  if (complaints !== '')
    cluster.reporter.warn(
      `Loglet ${logletId}, of the other side of log ${logId}, is not sealed everywhere: ${complaints}. Run \`vlog-dr fence\` when they return.`,
    );
}
