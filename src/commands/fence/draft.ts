import { z } from 'zod';
import type { Span } from '../../core/archive.ts';
import {
  type Frozen,
  generationSchema,
  logIdSchema,
  logletIdSchema,
  serverIdSchema,
  spanSchema,
} from '../../core/codec/common.ts';
import { grouped, largest, smallest } from '../../core/compare.ts';
import type { Observation, ObservedServer } from '../../core/evidence.ts';
import { type Chain, findSegment, lastSegment } from '../../core/native/chain.ts';
import {
  compareGenerations,
  describeGeneration,
  FIRST_GENERATION,
  type Generation,
} from '../../core/native/generation.ts';
import type { LogletState } from '../../core/native/logletState.ts';
import { generationsSeen, storesNamed, storesRetired } from '../../core/native/membership.ts';
import { listOf } from '../../core/text.ts';
import { type Draft, planHead, plannedResult } from '../../plans/plan.ts';

/**
 * `fence`: moves returning servers to the current generation, and quarantines their loglets that are not in
 * the chain.
 */
export const fencePlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('fence'),
  /** The highest generation found in the registers, in the repository or on any server. */
  generation: generationSchema,
  servers: z.array(
    z.strictObject({
      id: serverIdSchema,
      state: z.enum(['current', 'behind', 'silent', 'not admitted', 'other cluster', 'retired']),
      generation: generationSchema.exactOptional(),
      detail: z.string().exactOptional(),
    }),
  ),
  /** Loglets outside the chain: their entries are kept, and never served. */
  quarantine: z.array(
    z.strictObject({
      logId: logIdSchema,
      logletId: logletIdSchema,
      index: z.number().int().min(0),
      servers: z.array(serverIdSchema),
      /** The servers on which the loglet is not sealed yet. */
      open: z.array(serverIdSchema),
      because: z.enum(['another loglet has its place', 'an earlier generation made it']),
      /**
       * The positions that the loglet holds and the log lacks. Absent once `log dismiss` has marked them as
       * handled.
       */
      entries: spanSchema.exactOptional(),
    }),
  ),
});

export type FencePlan = Frozen<z.infer<typeof fencePlanSchema>>;

/** The result of a step, as stored in the journal: the servers on which it succeeded. */
export const serversStepSchema = z.array(serverIdSchema);

const fencedSchema = z.object({
  fenced: serversStepSchema,
  /** The servers on which a loglet was sealed and quarantined. */
  sealedOn: serversStepSchema,
});
export type FenceResult = Frozen<z.infer<typeof fencedSchema>>;

/** With `--watch`, the command prints one such document for each change. */
export const fenceResultSchema = plannedResult(fencePlanSchema.shape, { result: fencedSchema });

interface FencePlanInput {
  readonly observation: Observation;
  readonly clusterName: string;
}

/**
 * Finds the servers that are behind the cluster's generation, and the loglets outside the chain (protocol
 * §5). Pure.
 */
export function draftFence({ observation, clusterName }: FencePlanInput): Draft<FencePlan> {
  const { generation = FIRST_GENERATION, registered } = generationsSeen(observation);
  const retired = storesRetired(observation);
  const isOut = ({ serverId, answer }: ObservedServer) => {
    const stores = [...storesNamed(observation, serverId)];
    const gone = stores.filter((store) => retired.has(store));
    // Do not wait for an unreachable server whose stores are all retired: it will never answer.
    return gone.length > 0 && (answer.kind !== 'silent' || gone.length === stores.length);
  };
  const servers = observation.servers.map((server) => describe(server, generation, isOut(server)));
  const quarantine = findQuarantine(observation);
  // Extending the fence of a recovery that stopped halfway would only block more servers.
  const blocking = listOf(
    observation.registerReadable &&
      registered !== undefined &&
      compareGenerations(registered, generation) < 0 &&
      `The servers are at generation ${describeGeneration(generation)}, ` +
        `but the registers are at generation ${describeGeneration(registered)}, ` +
        'so a recovery is unfinished. Resume it, or run `vlog-dr rebuild-metastore` again.',
  );
  const body: Omit<FencePlan, 'planId' | 'decision' | 'actions'> = {
    schemaVersion: 1,
    kind: 'fence',
    cluster: { id: observation.clusterId, name: clusterName },
    problems: blocking,
    needs: [],
    given: [],
    assumptions: observation.registerReadable
      ? []
      : ['The MetaStore is unreachable. Its registers have no later generation than the servers report.'],
    generation,
    servers,
    quarantine,
  };
  const isIdle =
    servers.every(({ state }) => state !== 'behind') && quarantine.every(({ open }) => open.length === 0);
  return { ...body, decision: isIdle ? 'nothing to do' : blocking.length > 0 ? 'refuse' : 'apply' };
}

function describe(
  { serverId: id, answer }: ObservedServer,
  current: Generation,
  isGone: boolean,
): FencePlan['servers'][number] {
  switch (answer.kind) {
    case 'silent':
      return isGone ? { id, state: 'retired' } : { id, state: 'silent', detail: answer.detail };
    case 'unadmitted':
      return isGone
        ? { id, state: 'not admitted', detail: 'the server was permanently retired' }
        : { id, state: 'not admitted' };
    case 'other cluster':
      return { id, state: 'other cluster', detail: `it belongs to cluster ${answer.status.clusterId}` };
    case 'answered': {
      const { generation, retired } = answer.status;
      const held = generation && { generation };
      if (retired) return { id, state: 'retired', ...held };
      const behind = generation !== undefined && compareGenerations(generation, current) < 0;
      return { id, state: behind ? 'behind' : 'current', ...held };
    }
  }
}

function findQuarantine({ registers, servers }: Observation): FencePlan['quarantine'] {
  const held = servers.flatMap(({ serverId, answer }) =>
    answer.kind === 'answered' && !answer.offline && !answer.status.retired
      ? answer.loglets.map((state) => ({ serverId, state }))
      : [],
  );
  const byLog = grouped(held, ({ state }) => state.descriptor.logId);
  return registers.flatMap(({ logId, chain }) =>
    [...grouped(byLog.get(logId) ?? [], ({ state }) => state.descriptor.logletId)].flatMap(
      ([logletId, copies]) => {
        const [first] = copies;
        const because = first && whyOutside(chain, first.state);
        if (first === undefined || because === undefined) return [];
        const { index } = first.state.descriptor;
        const servers = copies.map((copy) => copy.serverId);
        const open = copies.filter(({ state }) => !state.sealed).map((copy) => copy.serverId);
        const entries = !chain.dismissed?.includes(logletId) && spanOfAll(copies.map(({ state }) => state));
        return { logId, logletId, index, servers, open, because, ...(entries && { entries }) };
      },
    ),
  );
}

/** The range from the first entry that any copy has to the position after the last. */
function spanOfAll(copies: readonly LogletState[]): Span | undefined {
  const used = copies.filter(({ firstHeld, localTail }) => firstHeld < localTail);
  if (used.length === 0) return undefined;
  const from = used.map(({ firstHeld }) => firstHeld).reduce(smallest);
  return { from, to: used.map(({ localTail }) => localTail).reduce(largest) };
}

/**
 * Returns why a loglet is outside the chain, if it is. A loglet of the chain's own generation that follows
 * the last segment belongs to a reconfiguration in progress, and is left alone.
 */
function whyOutside(
  chain: Chain,
  { descriptor }: LogletState,
): FencePlan['quarantine'][number]['because'] | undefined {
  if (findSegment(chain, descriptor.logletId) !== undefined) return undefined;
  const first = chain.segments[0]?.index ?? 0;
  if (descriptor.index < first) return undefined;
  const order = compareGenerations(descriptor.generation, chain.generation);
  if (order < 0) return 'an earlier generation made it';
  return order === 0 && descriptor.index <= lastSegment(chain).index
    ? 'another loglet has its place'
    : undefined;
}
