import type { Span } from '../../core/archive.ts';
import { sha256 } from '../../core/canonical.ts';
import { DrError, ignoreDrError, isPortError, NOTHING_CHANGED, refusal } from '../../core/errors.ts';
import {
  type ClusterId,
  type LogId,
  type LogletId,
  logletId,
  type Position,
  type ServerId,
  type StoreId,
} from '../../core/ids.ts';
import type { Chain, SnapshotPolicy } from '../../core/native/chain.ts';
import { type Descriptor, toSegment } from '../../core/native/descriptor.ts';
import { FIRST_GENERATION, type Generation } from '../../core/native/generation.ts';
import type { LogletState, ServerStatus } from '../../core/native/logletState.ts';
import { isRestoredAs } from '../../core/native/restorePoint.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { isSealQuorum, quorumSystem } from '../../core/quorum.ts';
import { NoAccess } from '../../repository/optionalAccess.ts';
import { agreed, describeReplies } from '../askAll.ts';
import { openLoglet } from '../loglets/kinds.ts';
import type { NodesetChoice } from '../loglets/nodeset.ts';
import { chooseNodeset, rotationOffset } from '../loglets/nodeset.ts';
import { provision } from '../loglets/stores.ts';
import type { LogServer } from '../logServer.ts';
import type { ClusterMetaStore } from '../restoreState.ts';
import { readRestoreStatus } from '../restoreState.ts';
import { metaStoreFailed } from './chainView.ts';
import type { LogContext } from './context.ts';
import { completeLast } from './reconfigure/activate.ts';
import { replaceChain } from './reconfigure/install.ts';
import { inBrackets, type LiveServers, probeServers } from './reconfigure/provision.ts';
import { recordLog } from './recordLog.ts';

export interface CreateLogRequest {
  readonly clusterId: ClusterId;
  /** The exact nodeset of the first loglet. */
  readonly servers?: readonly ServerId[];
  /** Servers that need not be queried, because the caller knows that they hold nothing of this log. */
  readonly without?: readonly ServerId[];
  /** Stores that were retired before the log was created. A recovery of the log does not wait for them. */
  readonly retired?: readonly StoreId[];
  /** The operator has given up an earlier log of this name, of which only the stores' record is left. */
  readonly isLossAccepted?: boolean;
}

/**
 * Creates the first loglet of a log (protocol §3, as a reconfiguration without a predecessor).
 *
 *   1. Check that the register is empty and that neither the repository nor any server knows the log. An
 *      empty register of an existing log means that the MetaStore was lost, and a new first loglet would
 *      create a second log with the same name.
 *   2. Seal any loglets that an interrupted creation left behind, so that they can never accept an entry.
 *   3. Provision, install, snapshot and activate the loglet. A crash before the install leaves a leftover
 *      loglet. After the install, any client can complete the creation.
 *   4. Record the log on every store, including those outside its nodeset.
 */
export async function createLog(ctx: LogContext, request: CreateLogRequest): Promise<Chain> {
  const cluster = { metaStore: ctx.metaStore, clusterId: request.clusterId };
  await assertUnknown(ctx, cluster);
  const noAccess = await checkRepository(ctx);
  const leftOvers = await findLeftovers(ctx, request);
  const snapshots = noAccess && (await adoptSnapshotPolicy(ctx, noAccess));
  const live = await probeServers(ctx, request.clusterId);
  // A restore records its state before it admits the servers. It may have done both since the first check.
  refuseIfRestoring(await readRestoreStatus(cluster));
  await sealLeftOvers(ctx, live.generation ?? FIRST_GENERATION, leftOvers);
  const descriptor = { ...firstDescriptor(ctx, live, request), ...(snapshots && { snapshots }) };
  await provisionFirst(ctx, descriptor);
  const to = firstChain(descriptor);
  const { installed, current } = await replaceChain(ctx, {
    from: undefined,
    to,
    effect: 'The log does not exist yet.',
  });
  const won = installed || current.segments.some((segment) => segment.logletId === descriptor.logletId);
  if (!won) throw exists(ctx);
  await ctx.view.learn(current);
  await completeLast(ctx, current);
  await recordLog(ctx.logServers, ctx.logId, live.candidates);
  return current;
}

async function assertUnknown(ctx: LogContext, cluster: ClusterMetaStore): Promise<void> {
  const observed = await ctx.view.observe();
  if (observed.kind === 'unavailable') throw metaStoreFailed(observed.error, NOTHING_CHANGED);
  if (observed.kind !== 'empty') throw exists(ctx);
  refuseIfRestoring(await readRestoreStatus(cluster));
  if (ctx.view.known !== undefined) throw metaStoreLost(ctx.logId, 'this client has read its chain before');
}

/** Throws if the repository knows the log. Returns the reason if this host may not ask. */
async function checkRepository({ snapshots, logId }: LogContext): Promise<NoAccess | undefined> {
  try {
    if ((await snapshots?.knows(logId)) !== true) return undefined;
  } catch (error) {
    if (error instanceof NoAccess) return error;
    throw error;
  }
  throw metaStoreLost(logId, 'the repository has a snapshot of it');
}

/**
 * Takes the repository's identity from another log. If there is no other log, the MetaStore and all disks may have
 * been replaced, and only the repository could show that this log exists.
 */
async function adoptSnapshotPolicy(
  { metaStore, logId, policy }: LogContext,
  noAccess: NoAccess,
): Promise<SnapshotPolicy> {
  const others = await metaStore.list();
  if (others.length === 0)
    throw refusal(noAccess.refusalCode, {
      message: `The cluster has no logs, so only the repository can confirm that log ${logId} is new, but ${noAccess.message}.`,
      hint: "Create the first log on a machine that has the repository's keys and credentials.",
      cause: noAccess,
    });
  if (!policy.inheritsSnapshots) return policy.snapshots;
  for (const other of others) {
    const repositoryId = (await metaStore.get(other))?.snapshots.repositoryId;
    if (repositoryId !== undefined) return { mode: 'best-effort', repositoryId };
  }
  return policy.snapshots;
}

/**
 * For a restored log: where its entries start, and the fields that identify the first loglet as the
 * restore's.
 */
interface RestoredFirst {
  readonly start: Position;
  readonly logletId: LogletId;
  readonly restored: NonNullable<Descriptor['restored']>;
}

/** Chooses the nodeset of a log's first loglet. Pure. */
export function placeFirst(
  { logId, policy }: Pick<LogContext, 'logId' | 'policy'>,
  candidates: LiveServers['candidates'],
  servers?: readonly ServerId[],
): NodesetChoice {
  return chooseNodeset({
    candidates,
    configuredRules: policy.nextRules,
    durability: policy.durability,
    firm: true,
    size: policy.nodesetSize,
    ...(servers && { servers }),
    turn: rotationOffset(logId, 0),
  });
}

export function firstDescriptor(
  ctx: LogContext,
  live: LiveServers,
  request: CreateLogRequest & Partial<RestoredFirst>,
): Descriptor {
  const choice = placeFirst(ctx, live.candidates, request.servers);
  if (choice.choice === 'none')
    throw refusal('E_NO_ADMISSIBLE_NODESET', {
      message: `Log ${ctx.logId} cannot be placed: ${choice.problems.join(' ')}${inBrackets(live.complaints)}`,
      ...(live.unadmitted.length > 0 && {
        hint: 'Admit the new servers with `vlog-dr admit --all --apply`.',
      }),
    });
  const { choice: _, ...placed } = choice;
  return {
    ...placed,
    clusterId: request.clusterId,
    logId: ctx.logId,
    logletId: request.logletId ?? logletId(ctx.random.ulid()),
    kind: 'native',
    index: 0,
    start: request.start ?? 0n,
    nextRules: ctx.policy.nextRules,
    snapshots: ctx.policy.snapshots,
    chainVersion: 1,
    generation: live.generation ?? FIRST_GENERATION,
    lineage: [],
    chainDigest: sha256(''),
    retired: request.retired ?? [],
    stores: live.stores,
    createdAt: ctx.clock.now(),
    ...(request.restored && { restored: request.restored }),
  };
}

/** Provisions the first loglet. It fails unless every store of the nodeset succeeds. */
export async function provisionFirst(
  ctx: LogContext,
  descriptor: Descriptor,
  lost?: readonly Span[],
  generation: Generation = descriptor.generation,
): Promise<void> {
  const replies = await provision(ctx.logServers, generation, descriptor, lost);
  if (agreed(replies).size === descriptor.nodeset.length) return;
  throw new DrError('E_UNREACHABLE', {
    message:
      `Log ${ctx.logId} was not created: ${describeReplies(replies)}. ` +
      'The partly created loglet is empty and harmless.',
    hint: 'Run the command again.',
  });
}

/**
 * Builds the first version of the chain. The first loglet has no predecessor, so its own snapshot rule
 * applies to it.
 */
export function firstChain(descriptor: Descriptor): Chain {
  const { clusterId, logId, generation, nextRules, snapshots, start, retired } = descriptor;
  const isRequired = snapshots.mode === 'required';
  return {
    clusterId,
    logId,
    generation,
    version: 1,
    generationStart: 1,
    trimPoint: start,
    retired,
    segments: [isRequired ? { ...toSegment(descriptor), snapshotRequired: true } : toSegment(descriptor)],
    nextRules,
    snapshots,
  };
}

function exists(ctx: LogContext): DrError {
  return new DrError('E_EXISTS', { message: `Log ${ctx.logId} already exists. It was not changed.` });
}

/** The error for a log whose register is empty although there is evidence that the log exists. */
function metaStoreLost(logId: LogId, evidence: string, hint?: string): DrError {
  return refusal('E_METASTORE_LOST', {
    message: `The register of log ${logId} is empty, but the log exists: ${evidence}.`,
    ...(hint !== undefined && { hint }),
    context: { logId },
  });
}

/**
 * Finds the first loglets that an interrupted creation left behind, which never stored an entry. Throws if a
 * server holds anything else of this log. An unreachable server may hold the log, so it must be listed in
 * `without`.
 */
async function findLeftovers(
  { logServers, logId }: LogContext,
  { clusterId, without = [], isLossAccepted = false }: CreateLogRequest,
): Promise<LogletState[]> {
  const servers = [...logServers.values()].filter((server) => !without.includes(server.serverId));
  const held = await Promise.all(servers.map((server) => heldOn(server, { logId, clusterId })));
  const recorder = held.find(({ isRecorded }) => isRecorded);
  if (recorder !== undefined && !isLossAccepted)
    throw metaStoreLost(
      logId,
      `${recorder.serverId} has a record of it, although no server holds any of its entries`,
      'If a disk that held the log survives, bring it back and run `vlog-dr rebuild-metastore --from-loglets`. ' +
        `Otherwise give up its entries and start it again, empty: \`vlog-dr log create ${logId} --accept-loss ${logId}\`.`,
    );
  const found = held.flatMap(({ states }) => states);
  return [...new Map(found.map((state) => [state.descriptor.logletId, state])).values()];
}

/**
 * Throws `E_METASTORE_LOST` if a server holds data of a log that has no register. Unreachable servers are
 * ignored.
 */
export async function assertOnNoServer(servers: Iterable<LogServer>, log: OfCluster): Promise<void> {
  const observed = [...servers].map((server) => ignoreDrError(() => heldOn(server, log), 'E_UNREACHABLE'));
  const recorder = (await Promise.all(observed)).find((held) => held?.isRecorded);
  if (recorder !== undefined) throw metaStoreLost(log.logId, `${recorder.serverId} has a record of it`);
}

interface OfCluster {
  readonly logId: LogId;
  /** Present if the caller knows it. */
  readonly clusterId?: ClusterId;
}

/** What a server holds of a log whose register is empty. */
interface LogTraces {
  readonly serverId: ServerId;
  readonly states: readonly LogletState[];
  /** The store has recorded that the log exists. The log's data may be on other servers. */
  readonly isRecorded: boolean;
}

async function heldOn(server: LogServer, { logId, clusterId }: OfCluster): Promise<LogTraces> {
  const states: LogletState[] = [];
  let isRecorded = false;
  try {
    for await (const item of server.inventory({ logId })) {
      if (item.item === 'server' && clusterId !== undefined) assertOurs({ clusterId }, item.status);
      if (item.item === 'damaged') throw metaStoreLost(logId, `${server.serverId} has damaged records of it`);
      if (item.item === 'log') isRecorded = true;
      if (item.item === 'log' && item.trim.trimPoint > 0n)
        throw metaStoreLost(
          logId,
          `${server.serverId} has its trim point`,
          'Run `vlog-dr assess` to see what remains of the log. If nothing does, ' +
            "choose another name for the new log, because this log's positions were already used.",
        );
      if (item.item !== 'loglet') continue;
      if (isUnopened(item.state))
        throw refusal('E_RESTORING', {
          message: `A restore with --as is writing log ${logId}.`,
          hint: 'Wait for that restore. If it has stopped, run its command again.',
        });
      if (!isUntouched(item.state))
        throw metaStoreLost(logId, `${server.serverId} has loglet ${item.state.descriptor.logletId} of it`);
      states.push(item.state);
    }
  } catch (error) {
    if (!isPortError(error)) throw error;
    throw refusal('E_UNREACHABLE', {
      message: `${server.serverId} is unreachable, and might already hold log ${logId}.`,
      hint: 'Start the server. If it is permanently lost, retire it, and remove it from the configuration.',
      cause: error,
    });
  }
  return { serverId: server.serverId, states, isRecorded };
}

/**
 * Throws if the server belongs to another cluster. If clusters share a MetaStore, a wrong cluster id finds no
 * register, which must not be mistaken for a lost one.
 */
export function assertOurs(
  { clusterId }: { readonly clusterId: ClusterId },
  status: Pick<ServerStatus, 'serverId' | 'clusterId'>,
): void {
  if (status.clusterId === undefined || status.clusterId === clusterId) return;
  throw refusal('E_WRONG_CLUSTER', {
    message:
      `${status.serverId} belongs to cluster ${status.clusterId}, ` +
      `but the configuration is for cluster ${clusterId}.`,
    hint:
      'Check `--config` and the addresses in it. ' +
      `If a restore of this cluster has begun or finished, set \`cluster.id\` to ${status.clusterId}.`,
    context: { found: status.clusterId, configured: clusterId },
  });
}

function isUnopened(state: LogletState): boolean {
  return state.close === undefined && isRestoredAs(state.descriptor);
}

/**
 * Whether this is a first loglet that is empty and was never activated. An unfinished creation can leave
 * nothing else behind.
 */
function isUntouched(state: LogletState): boolean {
  const { descriptor } = state;
  const isEmpty = state.localTail === descriptor.start && state.close === undefined;
  return (
    descriptor.index === 0 && descriptor.restored === undefined && state.activatedAt === undefined && isEmpty
  );
}

/**
 * Seals leftover loglets on a seal quorum before another first loglet is created. Their creator may still be
 * running, and a loglet that it activates later must not accept any entry.
 */
async function sealLeftOvers(
  ctx: LogContext,
  generation: Generation,
  leftOvers: readonly LogletState[],
): Promise<void> {
  for (const { descriptor } of leftOvers) {
    const answers = await openLoglet(toSegment(descriptor), ctx.logServers).seal(generation);
    if (!answers.copies.every((copy) => isUntouched(copy.state)))
      throw metaStoreLost(ctx.logId, `its loglet ${descriptor.logletId} was activated in the meantime`);
    const sealed = new Set(answers.copies.map((copy) => copy.serverId));
    if (isSealQuorum(quorumSystem(descriptor.durability, descriptor.nodeset), sealed)) continue;
    throw new DrError('E_UNREACHABLE', {
      message:
        `An earlier attempt to create log ${ctx.logId} left loglet ${descriptor.logletId}, ` +
        `which cannot be sealed: ${describeReplies(answers.replies)}. No log was created.`,
      hint:
        'Bring those servers back. If their disks are gone, choose another name, ' +
        'because it cannot be proven that this log never accepted an entry.',
    });
  }
}
