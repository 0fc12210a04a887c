import { z } from 'zod';
import {
  type Frozen,
  logIdSchema,
  pointIdSchema,
  positionSchema,
  serverIdSchema,
} from '../../../../core/codec/common.ts';
import { type AcceptedLoss, planConsents, type Risk } from '../../../../core/consent.ts';
import {
  type FoundProducers,
  listProducerAssumptions,
  listProducersToRewind,
  NO_PRODUCERS,
  PRODUCERS_WOULD_SKIP,
  producerSchema,
} from '../../../../core/restate/application/producers.ts';
import {
  type FoundSubscriptions,
  listSubscriptionAssumptions,
  type PausedSubscription,
  subscriptionSchema,
} from '../../../../core/restate/application/subscriptions.ts';
import { STORE_KINDS } from '../../../../core/restate/evidence.ts';
import { canExtend } from '../../../../core/restate/logs/endLog.ts';
import { findTrimmedLogs } from '../../../../core/restate/rebuild/atPoint.ts';
import { type LogTail, logTailSchema } from '../../../../core/restate/rebuild/rebuildPlan.ts';
import type { FoundSet } from '../../../../core/restate/sets.ts';
import { formatReplication, toServerId } from '../../../../core/restate/values.ts';
import { inflect, listOf } from '../../../../core/text.ts';
import type { HeldLog } from '../../../../engines/restate/backup/pointCopies.ts';
import type { RestoreState } from '../../../../engines/restate/backup/pointVolumes.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { unsignedAssumption } from '../../../../plans/text.ts';
import { pointNameSchema } from '../../../../repository/restorePoint.ts';
import { restateHead } from '../../../shared/restatePlanHead.ts';

/** `restore --to POINT` for a Restate cluster whose nodes have been given copies of their volumes. */
export const restoreRegistersPlanSchema = z.strictObject({
  ...restateHead,
  kind: z.literal('restore-registers'),
  point: z.strictObject({
    id: pointIdSchema,
    name: pointNameSchema.exactOptional(),
    at: z.number().int().min(0),
    repository: z.string(),
  }),
  store: z.enum(STORE_KINDS),
  hands: z.enum(['tool', 'operator']),
  /**
   * The time of planning, in seconds. Values that no source records start here, above those of any earlier
   * recovery.
   */
  plannedAt: z.number().int().min(0),
  nodes: z.array(
    z.strictObject({
      id: serverIdSchema,
      name: z.string(),
      address: z.string(),
      /**
       * `told`: the node is on another host, so we rely on the operator's word that the copy is there.
       * `missing`: the cluster starts without this node. `not needed`: the node has no logs, and starts
       * empty.
       */
      copy: z.enum(['found', 'told', 'missing', 'not needed']),
      /** The node's current state: serving, waiting for a metadata store, or unreachable. */
      state: z.enum(['serves', 'waits', 'silent']),
    }),
  ),
  logs: z.array(
    z.strictObject({
      logId: logIdSchema,
      /** The first position that the partition applies. */
      from: positionSchema,
      end: positionSchema,
      /** The snapshot that the partition starts from. Without one, it replays its whole log. */
      snapshot: z.strictObject({ id: z.string(), lsn: positionSchema, path: z.string() }).exactOptional(),
    }),
  ),
  /** Whether Restate keeps partition snapshots. Those taken after the point are skipped. */
  hasSnapshots: z.boolean(),
  /** The Kafka subscriptions, which the restored cluster receives paused. */
  subscriptions: z.array(subscriptionSchema).exactOptional(),
  /** The clients of the ingestion API, which the operator must rewind. */
  producers: z.array(producerSchema).exactOptional(),
});
export type RestoreRegistersPlan = Frozen<z.infer<typeof restoreRegistersPlanSchema>>;

/** The state of one log and its partition after the restore. */
export const restoredLogsStepSchema = z.array(logTailSchema);

/** The result of a restore. */
export interface Restored {
  readonly logs: readonly (HeldLog & Omit<LogTail, 'logId'>)[];
  /** Nodes that did not join in time. */
  readonly missing: readonly string[];
  readonly keptAs: string;
  readonly backedUp: boolean;
  /** Present if the plan has subscriptions, and the partitions answer. */
  readonly pausedSubscriptions?: readonly PausedSubscription[];
}

export type PlannedNode = RestoreRegistersPlan['nodes'][number];

interface Request {
  readonly plannedAt: number;
  readonly acceptLoss: AcceptedLoss;
  readonly subscriptions?: FoundSubscriptions;
  readonly ingestion?: FoundProducers;
  readonly areProducersStopped?: boolean;
}

/** Plans the restart of the cluster at a restore point. Pure. */
export function draftRestore(
  observed: RestoreState,
  {
    plannedAt,
    acceptLoss,
    subscriptions = [],
    ingestion = NO_PRODUCERS,
    areProducersStopped = false,
  }: Request,
): Draft<RestoreRegistersPlan> {
  const { point, repository, controlledBy, store } = observed;
  const problems = [
    ...unplacedIn(observed),
    ...strangersIn(observed),
    ...tooFewIn(observed),
    ...findTrimmedLogs(observed.set, observed.logs),
    ...takenIn(observed),
  ];
  const serving = observed.nodes.filter(({ state }) => state === 'serves').map(({ node }) => node.name);
  const producers = listProducersToRewind(ingestion);
  const { needs, given } = planConsents<Risk>(
    [
      serving.length > 0 && { kind: 'accept-loss', subject: 'all' },
      producers.length > 0 && { kind: 'producers-stopped' },
    ],
    ({ kind }) => (kind === 'accept-loss' ? acceptLoss.has('all') : areProducersStopped),
  );
  return {
    schemaVersion: 1,
    kind: 'restore-registers',
    cluster: { id: point.cluster.fingerprint, name: point.cluster.name },
    point: { id: point.id, ...(point.name !== undefined && { name: point.name }), at: point.at, repository },
    store: store.kind,
    hands: controlledBy,
    plannedAt,
    needs,
    given,
    nodes: observed.nodes.map(({ node: { id, name }, address, copy, state }) => ({
      id: toServerId(id),
      name,
      address,
      copy,
      state,
    })),
    logs: observed.logs,
    hasSnapshots: observed.hasSnapshots,
    ...(subscriptions !== 'unreadable' && subscriptions.length > 0 && { subscriptions }),
    ...(producers.length > 0 && { producers }),
    decision: problems.length > 0 || needs.length > given.length ? 'refuse' : 'apply',
    problems: listOf(
      ...problems,
      serving.length > 0 &&
        `${serving.join(', ')} ${inflect(serving.length, 'serves', 'serve')} calls now. ` +
          'Everything that the cluster has accepted since the restore point would be lost.',
      producers.length > 0 && PRODUCERS_WOULD_SKIP,
    ),
    assumptions: [
      ...listAssumptions(observed),
      ...listSubscriptionAssumptions(subscriptions),
      ...listProducerAssumptions(ingestion),
    ],
  };
}

function unplacedIn({ nodes }: RestoreState): string[] {
  const unplaced = nodes.filter(({ hasPlace }) => !hasPlace).map(({ node }) => node.name);
  return listOf(
    unplaced.length > 0 &&
      `The configuration does not specify where ${unplaced.join(', ')} ` +
        `${inflect(unplaced.length, 'is', 'are')}. ` +
        'Add each node to `nodes`, with its name, address and dataDir.',
  );
}

function strangersIn({ nodes, point }: RestoreState): string[] {
  return nodes.flatMap(({ node, marker }) => {
    if (marker === undefined) return [];
    const { nodeId, fingerprint } = marker;
    if (nodeId !== node.id && (nodeId !== undefined || node.roles.includes('log-server')))
      return [
        `The directory of ${node.name} ` +
          `${nodeId === undefined ? 'has no logs' : `is a copy of N${nodeId}`}, ` +
          `but ${node.name} is N${node.id}. Restore the copy of the node's own volume.`,
      ];
    return fingerprint === undefined || fingerprint === BigInt(point.cluster.fingerprint)
      ? []
      : [`The directory of ${node.name} belongs to another cluster (fingerprint ${fingerprint}).`];
  });
}

function tooFewIn({ nodes, set }: RestoreState): string[] {
  const replication = set.chains?.defaultReplication ?? { node: 1 };
  const all = nodes.map(({ node }) => node);
  const there = nodes
    .filter(({ copy, node }) => copy !== 'missing' && node.roles.includes('log-server'))
    .map(({ node }) => node.id);
  if (canExtend(replication, there, all)) return [];
  const names = nodes.filter(({ copy }) => copy === 'missing').map(({ node }) => node.name);
  return [
    `There is no copy of ${names.join(', ')}. ` +
      `The other nodes are too few for ${formatReplication(replication)}, ` +
      'so the cluster could not accept records. Restore the copies of more volumes.',
  ];
}

function takenIn({ store }: RestoreState): string[] {
  if (store.kind === 'builtin' || store.isEmpty) return [];
  return [
    store.kind === 'etcd'
      ? 'The etcd is not empty, or is unreachable. The nodes would start with its current contents. ' +
        'Start an empty etcd on every address that the nodes’ configuration lists, and plan again.'
      : 'The object store is not empty, or is not reachable through any node. The nodes would start ' +
        'with its current contents. Move those objects to another prefix, and plan again.',
  ];
}

function listAssumptions({ nodes, isSigned }: RestoreState): string[] {
  const missing = nodes.filter(({ copy }) => copy === 'missing').map(({ node }) => node.name);
  return listOf(
    'Every copy is a point-in-time image of its volume, such as a volume snapshot. ' +
      'Nothing is written until the copies are confirmed to hold every record up to the restore point.',
    'No one starts a node or runs `restatectl provision` until the restore is finished. Restate’s ' +
      'Kubernetes operator provisions a re-created cluster unless `spec.cluster.autoProvision` is false.',
    ...unsignedAssumption({ isSigned }),
    missing.length > 0 &&
      `${missing.join(', ')} never ${inflect(missing.length, 'comes', 'come')} back with an old volume, ` +
        'which would hold records that were given up.',
  );
}

/**
 * The leader elections that the operator had frozen at the point. A restore unfreezes them until each
 * partition has a leader.
 */
export function findFrozenElections({ epochs }: FoundSet): { partitionId: number; reason: string }[] {
  return epochs.flatMap(({ partitionId, freeze }) =>
    freeze === undefined ? [] : [{ partitionId, reason: freeze }],
  );
}

/** Whether the node has a copy of its volume from some moment after the point. */
export function hasCopy({ copy }: Pick<PlannedNode, 'copy'>): boolean {
  return copy === 'found' || copy === 'told';
}

/** Whether the node is part of the restored cluster, either with a volume copy or as a node without logs. */
export function isPart({ copy }: Pick<PlannedNode, 'copy'>): boolean {
  return copy !== 'missing';
}
