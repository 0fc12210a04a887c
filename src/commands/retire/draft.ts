import { z } from 'zod';
import { type Span, union, without } from '../../core/archive.ts';
import {
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  serverIdSchema,
  spanSchema,
  storeIdSchema,
} from '../../core/codec/common.ts';
import { shellText } from '../../core/commandLine.ts';
import { type AcceptedLoss, planConsents } from '../../core/consent.ts';
import { describeRule } from '../../core/durability.ts';
import { type Copy, listLoglets, type Observation, type ServerAnswer } from '../../core/evidence.ts';
import type { LogId, LogletId, Position, ServerId, StoreId } from '../../core/ids.ts';
import { type Chain, lastSegment, type Segment } from '../../core/native/chain.ts';
import { canContinue, logServerRules } from '../../core/native/ensemble.ts';
import { compareGenerations, describeGeneration } from '../../core/native/generation.ts';
import { type GenerationsSeen, generationsSeen, storesNamed } from '../../core/native/membership.ts';
import { uncovered } from '../../core/native/reconstruct/segments.ts';
import {
  copiesOf,
  membersOf,
  ownPart,
  type Stripe,
  separateStripes,
  storedStripes,
} from '../../core/native/stripes.ts';
import { isSealQuorum, quorumSystem, setsThatWouldSeal } from '../../core/quorum.ts';
import { anyOfText, listOf, logsText, ranges } from '../../core/text.ts';
import { type Draft, planHead, plannedResult } from '../../plans/plan.ts';

/** `retire SERVER`: takes a server out of service, so that later verdicts stay provable. */
export const retirePlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('retire'),
  server: serverIdSchema,
  /** The store that replied. Absent if the server is unreachable. */
  storeId: storeIdSchema.exactOptional(),
  generation: generationSchema.exactOptional(),
  alreadyRetired: z.boolean(),
  destroyed: z.boolean(),
  /**
   * The stores to record as retired. With `--destroyed`, this is every store that was ever named for the
   * server.
   */
  stores: z.array(storeIdSchema),
  logs: z.array(
    z.strictObject({
      logId: logIdSchema,
      /** Whether the chain already records these stores as retired. */
      recorded: z.boolean(),
      inLastNodeset: z.boolean(),
      pendingIn: z.array(logletIdSchema),
      /** The positions of which no other reachable server has a copy. */
      onlyHere: z.array(spanSchema),
    }),
  ),
});

export type RetirePlan = Frozen<z.infer<typeof retirePlanSchema>>;

export const retireResultSchema = plannedResult(retirePlanSchema.shape, {
  result: z.object({
    server: serverIdSchema,
    stores: z.array(storeIdSchema),
    recordedIn: z.array(logIdSchema),
  }),
});

export interface RetireConsent {
  readonly acceptLoss: AcceptedLoss;
  /** The operator states that every disk this server ever had is destroyed. */
  readonly destroyed: boolean;
}

export interface RetirePlanInput {
  readonly observation: Observation;
  readonly clusterName: string;
  readonly server: ServerId;
  readonly consent: RetireConsent;
  /** The servers that have pledged to stay. If this is given, only their copies count. */
  readonly staying?: ReadonlySet<ServerId>;
}

type LogView = RetirePlan['logs'][number];

/**
 * Checks whether a server can be retired without losing data or preventing later proofs (protocol §3). Pure.
 */
export function draftRetire(input: RetirePlanInput): Draft<RetirePlan> {
  const { observation, server, consent } = input;
  const answer = observation.servers.find((one) => one.serverId === server)?.answer;
  const seen = generationsSeen(observation);
  const status = answer?.kind === 'answered' && !answer.offline ? answer.status : undefined;
  const stores = storesToRecord(observation, server, answer, consent.destroyed);
  const logs = observation.registers.map(({ chain }) => viewLog(input, chain, stores));
  const losses = logs.map(
    ({ logId, onlyHere }) => onlyHere.length > 0 && ({ kind: 'accept-loss', subject: logId } as const),
  );
  const { needs, given } = planConsents(
    [status === undefined && ({ kind: 'destroyed' } as const), ...losses],
    (risk) => (risk.kind === 'destroyed' ? consent.destroyed : consent.acceptLoss.has(risk.subject)),
  );
  const blockers = [
    ...findBlockers(input, seen, logs),
    ...withoutEnd(input, logs),
    ...withoutPlace(input, logs),
  ];
  const isDone =
    (status?.retired === true || (status === undefined && consent.destroyed)) &&
    logs.every((log) => log.recorded);
  const canApply = blockers.length === 0 && needs.length === given.length && stores.length > 0;
  const decision = canApply && !isDone ? 'apply' : canApply ? 'nothing to do' : 'refuse';
  return {
    schemaVersion: 1,
    kind: 'retire',
    cluster: { id: observation.clusterId, name: input.clusterName },
    decision,
    problems: [...blockers, ...notices(input, { logs, stores, isSilent: status === undefined })],
    needs,
    given,
    assumptions: consent.destroyed ? [`Every disk that ${server} ever had is destroyed.`] : [],
    server,
    ...(status && { storeId: status.storeId }),
    ...(seen.generation && { generation: seen.generation }),
    alreadyRetired: status?.retired === true,
    destroyed: consent.destroyed,
    stores,
    logs,
  };
}

/** Whether `now` would lose positions that `plan` did not report. */
export function losesMore(now: Draft<RetirePlan>, plan: RetirePlan): boolean {
  return now.logs.some(({ logId, onlyHere }) => {
    const reported = plan.logs.find((log) => log.logId === logId)?.onlyHere ?? [];
    return onlyHere.some((gap) => without(gap, reported).length > 0);
  });
}

/**
 * An earlier disk of the server may still exist, so it is recorded only if the operator states that it is
 * destroyed.
 */
function storesToRecord(
  observation: Observation,
  server: ServerId,
  answer: ServerAnswer | undefined,
  destroyed: boolean,
): StoreId[] {
  if (destroyed) return [...storesNamed(observation, server)].sort();
  return answer === undefined || answer.kind === 'silent' ? [] : [answer.status.storeId];
}

function viewLog(input: RetirePlanInput, chain: Chain, stores: readonly StoreId[]): LogView {
  const { observation, server } = input;
  return {
    logId: chain.logId,
    recorded: stores.length > 0 && stores.every((store) => chain.retired.includes(store)),
    inLastNodeset: lastSegment(chain).nodeset.some((member) => member.serverId === server),
    pendingIn: pendingIn(observation, chain, server),
    onlyHere: chain.segments.flatMap((segment) => onlyOn(input, chain, segment)),
  };
}

/** Lists the loglets on this server that may still become the last loglet. */
function pendingIn(observation: Observation, chain: Chain, server: ServerId): LogletId[] {
  const pending = listLoglets(observation)
    .map(({ descriptor }) => descriptor)
    .filter(({ logId, index }) => logId === chain.logId && index > lastSegment(chain).index)
    .filter(({ generation }) => compareGenerations(generation, chain.generation) >= 0)
    .filter(({ nodeset }) => nodeset.some((member) => member.serverId === server));
  return [...new Set(pending.map(({ logletId }) => logletId))].sort();
}

function onlyOn(input: RetirePlanInput, chain: Chain, segment: Segment): { from: Position; to: Position }[] {
  return union(
    storedStripes(segment.nodeset).flatMap((stripe) => onlyOnInStripe(input, chain, segment, stripe)),
  );
}

function onlyOnInStripe(
  input: RetirePlanInput,
  chain: Chain,
  segment: Segment,
  stripe: Stripe | undefined,
): Span[] {
  const { end, nodeset, copies: later = [] } = segment;
  const isHolder = membersOf([...nodeset, ...later], stripe).some(
    (member) => member.serverId === input.server,
  );
  if (end === undefined) return [];
  const from = segment.start > chain.trimPoint ? segment.start : chain.trimPoint;
  const copies = copiesOf(findCopies(input, segment), stripe);
  const isHere = ({ serverId }: Copy): boolean => serverId === input.server;
  const here = copies.filter(isHere);
  if (!isHolder && here.length === 0) return [];
  // Readers do not use the copies of an interrupted repair, so those cannot replace this server's copy.
  const isListed = ({ storeId }: Copy): boolean =>
    [...nodeset, ...later].some((one) => one.storeId === storeId);
  const elsewhere = copies.filter(
    (copy) => !isHere(copy) && isListed(copy) && input.staying?.has(copy.serverId) !== false,
  );
  const archived =
    input.observation.archives?.find(({ logletId }) => logletId === segment.logletId)?.spans ?? [];
  // Positions that were given up do not count, unless this server has them again. It may then hold the only
  // copy.
  const givenUp = (segment.lost ?? []).flatMap((span) => uncovered(span, here));
  // A server that the chain does not list matters only for the entries that an interrupted repair left on it.
  const absent = isHolder ? [] : uncovered({ from, to: end }, here);
  return uncovered({ from, to: end }, elsewhere)
    .flatMap((gap) => without(gap, [...archived, ...givenUp, ...absent]))
    .flatMap((gap) => ownPart(gap, segment.start, stripe));
}

function findCopies({ observation }: RetirePlanInput, segment: Segment): Copy[] {
  return observation.servers.flatMap(({ serverId, answer }) => {
    if (answer.kind !== 'answered' || answer.offline || answer.status.retired) return [];
    const { storeId } = answer.status;
    const isMember = segment.nodeset.some((member) => member.storeId === storeId);
    return answer.loglets
      .filter(({ descriptor, later }) => descriptor.logletId === segment.logletId && (isMember || later))
      .map((state) => ({ serverId, storeId, offline: false, state }));
  });
}

function findBlockers(
  { observation, server }: RetirePlanInput,
  { generation, registered }: GenerationsSeen,
  logs: readonly LogView[],
): string[] {
  const unregistered = withoutRegister(observation, server);
  const isUnfinished = generation && registered && compareGenerations(registered, generation) < 0;
  return listOf(
    !observation.registerReadable &&
      'The MetaStore is unreachable, so it is unknown which logs use the server.',
    unregistered.length > 0 &&
      `${server} has entries of ${logsText(unregistered)}, whose register is missing or damaged: ` +
        'run `vlog-dr rebuild-metastore --from-loglets --apply` first.',
    isUnfinished &&
      `The recovery that started generation ${describeGeneration(generation)} is unfinished. ` +
        'Finish it first.',
    ...logs.flatMap(({ logId, inLastNodeset, pendingIn }) => {
      const first = `run \`vlog-dr reconfigure ${logId} --exclude ${shellText([server])} --apply\` first.`;
      return listOf(
        inLastNodeset && `Log ${logId} appends to ${server}: ${first}`,
        pendingIn.length > 0 &&
          `Loglet ${pendingIn.join(', ')} of log ${logId}, on ${server}, may yet be installed: ${first}`,
      );
    }),
  );
}

/**
 * Lists the server's logs that have no register. Without a register, nothing shows where a log's other copies
 * are.
 */
function withoutRegister({ servers, registers }: Observation, server: ServerId): LogId[] {
  const own = listLoglets({ servers: servers.filter(({ serverId }) => serverId === server) });
  const used = own.filter((one) => one.activatedAt !== undefined);
  const registered = new Set(registers.map(({ logId }) => logId));
  return [...new Set(used.map(({ descriptor }) => descriptor.logId))]
    .filter((id) => !registered.has(id))
    .sort();
}

/** The retirement is recorded in a new loglet, so the last loglet must be sealable. */
function withoutEnd(input: RetirePlanInput, logs: readonly LogView[]): string[] {
  const recorded = new Set(logs.filter((log) => log.recorded).map((log) => log.logId));
  return input.observation.registers.flatMap(({ logId, chain }) => {
    const last = lastSegment(chain);
    const system = quorumSystem(last.durability, last.nodeset);
    const answering = new Set(findCopies(input, last).map((copy) => copy.serverId));
    if (recorded.has(logId) || last.loss !== undefined || isSealQuorum(system, answering)) return [];
    const settle = anyOfText(setsThatWouldSeal(system, answering));
    return (
      `Log ${logId} cannot record the retirement, because its last loglet cannot be sealed with the ` +
      `reachable servers. To resolve this, bring back any of these: ${settle}.`
    );
  });
}

/**
 * The retirement is recorded in a new loglet, so the remaining servers must be able to host it and its
 * successor.
 */
function withoutPlace({ observation, server }: RetirePlanInput, logs: readonly LogView[]): string[] {
  const left = observation.servers.filter(
    ({ serverId, answer }) =>
      serverId !== server && answer.kind === 'answered' && !answer.offline && !answer.status.retired,
  );
  const recorded = new Set(logs.filter((log) => log.recorded).map((log) => log.logId));
  return observation.registers
    .filter(({ logId, chain }) => !recorded.has(logId) && !canContinue(chain, left))
    .map(
      ({ logId, chain }) =>
        `Without ${server}, the next loglet of log ${logId} cannot be placed: ` +
        `it must be ${logServerRules(chain.nextRules).map(describeRule).join(', or ')}. ` +
        'First start the unreachable servers, or add another server.',
    );
}

function notices(
  { observation, server, consent }: RetirePlanInput,
  { logs, stores, isSilent }: { logs: readonly LogView[]; stores: readonly StoreId[]; isSilent: boolean },
): string[] {
  const earlier = [...storesNamed(observation, server)].filter((store) => !stores.includes(store));
  // `repair` cannot copy from an unreachable server.
  const helps = isSilent
    ? `if ${server} is gone, they are lost with it.`
    : `\`vlog-dr repair --replace ${shellText([server])} --apply\` copies them.`;
  return listOf(
    isSilent &&
      !consent.destroyed &&
      `${server} is unreachable, so it cannot be instructed to stop. ` +
        'Start it, or pass --destroyed if all of its disks are destroyed.',
    !isSilent &&
      earlier.length > 0 &&
      `Earlier disks of ${server} (${earlier.join(', ')}) are not recorded as gone ` +
        'unless --destroyed is given.',
    describeStripesWithoutSpare(observation, server),
    ...logs
      .filter(({ onlyHere }) => onlyHere.length > 0)
      .map(
        ({ logId, onlyHere }) =>
          `Positions ${ranges(onlyHere)} of log ${logId} are not on any other reachable server: ${helps}`,
      ),
  );
}

/**
 * Warns of segments that would permanently lose a copy of a stripe. A server holds at most one stripe of a
 * segment, so only a server that holds none of them can take over.
 */
function describeStripesWithoutSpare(
  { servers, registers }: Observation,
  server: ServerId,
): string | undefined {
  const others = servers.flatMap(({ serverId, kind, answer }) =>
    serverId !== server && kind === undefined && answer.kind === 'answered' && !answer.status.retired
      ? answer.status.storeId
      : [],
  );
  const lacksSpare = ({ nodeset, copies = [] }: Segment): boolean => {
    const holders = [...nodeset, ...copies];
    const own = holders.find(({ serverId }) => serverId === server);
    if (own === undefined || separateStripes(nodeset) === undefined) return false;
    const isReplaced = copies.some((copy) => copy !== own && copy.stripe === own.stripe);
    return !isReplaced && others.every((store) => holders.some(({ storeId }) => storeId === store));
  };
  const [first, ...rest] = registers.flatMap(({ logId, chain }) =>
    chain.segments
      .filter((segment) => (segment.end ?? 0n) > chain.trimPoint && lacksSpare(segment))
      .map(({ index }) => `segment ${index} of log ${logId}`),
  );
  if (first === undefined) return undefined;
  const more = rest.length > 0 ? ` and of ${rest.length} more` : '';
  return (
    `${server} holds a stripe of ${first}${more}. Every other reachable server already holds a stripe, ` +
    'so none can take over that copy. To keep the number of copies, ' +
    `first add a server and run \`vlog-dr repair --replace ${shellText([server])} --apply\`.`
  );
}
