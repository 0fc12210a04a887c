import { z } from 'zod';
import { type Frozen, logIdSchema, positionSchema, serverIdSchema } from '../../../core/codec/common.ts';
import { logId as asLogId } from '../../../core/ids.ts';
import { canExtend } from '../../../core/restate/logs/endLog.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import {
  describeObstacles,
  findObstacles,
  type Obstacle,
  takesSegments,
} from '../../../core/restate/placement.ts';
import {
  type ClusterNode,
  formatReplication,
  type Replication,
  toNodeId,
  toServerId,
} from '../../../core/restate/values.ts';
import { anyOfText, listOf } from '../../../core/text.ts';
import type { EndLogState } from '../../../engines/restate/observe/logEnd.ts';
import type { Draft } from '../../../plans/plan.ts';
import { replicationSchema, restateHead } from '../../shared/restatePlanHead.ts';

export const endLogPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('end-log'),
  command: z.enum(['seal', 'reconfigure']),
  logId: logIdSchema,
  store: z.strictObject({ state: z.enum(['serves', 'empty', 'lost']), detail: z.string().exactOptional() }),
  last: z.strictObject({
    index: z.number().int().min(0),
    logletId: z.string(),
    start: positionSchema,
    /** Whether the chain already marks the log as sealed, with no segment after the mark. */
    sealedInChain: z.boolean(),
    nodeset: z.array(serverIdSchema),
    replication: z.string(),
    responders: z.array(serverIdSchema),
    silent: z.array(serverIdSchema),
    /** `with risk`: there is an f-majority only if nodes that lost data are counted. */
    majority: z.enum(['yes', 'with risk', 'no']),
    wouldSettle: z.array(z.array(serverIdSchema)),
  }),
  extension: z
    .strictObject({
      nodeset: z.array(serverIdSchema),
      replication: replicationSchema,
      sequencer: serverIdSchema,
      /**
       * Whether the settings are changed, because they require more copies than the remaining nodes can hold.
       */
      changesSettings: z.boolean(),
    })
    .exactOptional(),
  /** Present if a setting of Restate is the reason for the refusal: how to change that setting. */
  remedy: z.string().exactOptional(),
});
export type EndLogPlan = Frozen<z.infer<typeof endLogPlanSchema>>;

/** The result of a step, as stored in the journal. */
export const endedStepSchema = z.object({ lsn: positionSchema });

export interface EndLogRequest {
  readonly replication?: Replication;
  /** If given, the new segment uses exactly these nodes. */
  readonly servers?: readonly string[];
}

export interface EndLogPlanInput {
  readonly command: EndLogPlan['command'];
  readonly cluster: { readonly name: string };
  readonly state: EndLogState;
  readonly request: EndLogRequest;
}

/** Plans to seal a Restate log and, for `reconfigure`, to continue it in a new segment. Pure. */
export function draftEndLog(input: EndLogPlanInput): Draft<EndLogPlan> {
  const { state, command, cluster } = input;
  const { logId, end, last, segments } = state;
  const extension = command === 'reconfigure' ? extensionIn(input) : undefined;
  const isMarked = segments.at(-1)?.kind === 'sealed';
  const obstacles = isMarked && command === 'seal' ? [] : listObstacles(input);
  const problems =
    obstacles.length > 0
      ? [`Restate cannot add a usable segment to log ${logId}. ${describeObstacles(obstacles)}`]
      : findProblems(input, extension);
  return {
    schemaVersion: 1,
    kind: 'end-log',
    command,
    cluster: { id: state.fingerprint.toString(), name: cluster.name },
    logId: asLogId(String(logId)),
    store: state.store,
    last: {
      index: last.index,
      logletId: logletName(last.logletId),
      start: last.base,
      sealedInChain: isMarked,
      nodeset: last.nodeset.map(toServerId),
      replication: formatReplication(last.replication),
      responders: last.nodeset.filter((id) => state.answering.has(id)).map(toServerId),
      silent: [...end.silent],
      majority: end.majority,
      wouldSettle: end.wouldSettle.map((set) => [...set]),
    },
    ...(extension !== undefined && { extension }),
    ...(obstacles.length > 0 && { remedy: obstacles.map(({ remedy }) => remedy).join(' ') }),
    needs: [],
    given: [],
    assumptions: [],
    problems,
    decision: problems.length > 0 ? 'refuse' : isMarked && command === 'seal' ? 'nothing to do' : 'apply',
  };
}

/** A replication that the operator has typed replaces the setting, and `findProblems` reports if it is too high. */
function listObstacles({ state, request }: Pick<EndLogPlanInput, 'state' | 'request'>): Obstacle[] {
  const { store, nodes, answering, chains, segments, logId, last } = state;
  if (store.state !== 'serves') return [];
  const defaultReplication = request.replication ?? chains.defaultReplication ?? last.replication;
  const logs = new Map([[logId, segments]]);
  return findObstacles({ nodes, running: answering, chains: { logs, defaultReplication } }).filter(
    ({ setting }) => setting !== 'replication' || request.replication === undefined,
  );
}

function extensionIn(input: EndLogPlanInput): EndLogPlan['extension'] {
  const { state, request } = input;
  const wanted = (node: ClusterNode) =>
    request.servers === undefined ||
    request.servers.includes(node.name) ||
    request.servers.includes(`N${node.id}`);
  const nodeset = state.nodes
    .filter((node) => takesSegments(node) && wanted(node))
    .map(({ id }) => id)
    .filter((id) => state.answering.has(id));
  const usual = state.chains.defaultReplication ?? state.last.replication;
  const leader = state.partition?.leader?.id;
  const sequencer = leader !== undefined && state.answering.has(leader) ? leader : nodeset[0];
  if (sequencer === undefined) return undefined;
  // Restate immediately seals a segment that has fewer copies than its settings require.
  const isTooMuch =
    !canExtend(usual, nodeset, state.nodes) || listObstacles({ state, request: {} }).length > 0;
  return {
    nodeset: nodeset.map(toServerId),
    replication: request.replication ?? usual,
    sequencer: toServerId(sequencer),
    changesSettings: request.replication !== undefined && isTooMuch,
  };
}

/** Any problem in this list causes the plan to be refused. */
function findProblems(input: EndLogPlanInput, extension: EndLogPlan['extension']): string[] {
  const { state, command, request } = input;
  const { end, store, last, nodes } = state;
  const { nodeset = [], replication = {} } = extension ?? {};
  const taken = nodes.filter(({ id }) => nodeset.includes(toServerId(id)));
  const without = (request.servers ?? []).filter(
    (name) => !taken.some((node) => node.name === name || toServerId(node.id) === name),
  );
  const isExtended = command === 'reconfigure';
  return listOf(
    store.state !== 'serves' &&
      'The metadata store ' +
        `${store.state === 'empty' ? 'is empty' : `is not serving (${store.detail ?? 'no answer'})`}. ` +
        'Restate seals the log-servers first and writes the chain second, ' +
        `so sealing now would stop log ${state.logId} from accepting records until the store is back. ` +
        'Run `vlog-dr rebuild-metastore` first.',
    end.majority === 'no' &&
      `Without ${end.silent.join(', ')}, loglet ${logletName(last.logletId)} has no ` +
        'reachable f-majority, so some acknowledged records may exist only on those nodes. ' +
        `To resolve this, bring back any of these: ${anyOfText(end.wouldSettle)}. ` +
        'If they are permanently lost, `vlog-dr rebuild-metastore --without-silent` makes ' +
        'one plan for all logs, and shows what is lost.',
    isExtended &&
      nodeset.length === 0 &&
      'No log-server that could store the new segment is reachable. Start one, or specify other servers.',
    isExtended &&
      nodeset.length > 0 &&
      without.length > 0 &&
      `${without.join(', ')} cannot store the new segment: ` +
        'no log-server with that name is reachable and accepts records.',
    isExtended &&
      nodeset.length > 0 &&
      !canExtend(replication, nodeset.map(toNodeId), nodes) &&
      `${nodeset.join(', ')} cannot hold ${formatReplication(replication)}: start more log-servers, ` +
        'or lower the replication with `--replication`.',
  );
}
