import { z } from 'zod';
import { type Frozen, generationSchema, serverIdSchema, storeIdSchema } from '../../core/codec/common.ts';
import type { Observation, ServerAnswer } from '../../core/evidence.ts';
import type { ServerId } from '../../core/ids.ts';
import { compareGenerations, describeGeneration, FIRST_GENERATION } from '../../core/native/generation.ts';
import {
  type GenerationsSeen,
  generationsSeen,
  storesNamed,
  storesRetired,
} from '../../core/native/membership.ts';
import { listed, names } from '../../core/text.ts';
import { type Draft, planHead, plannedResult } from '../../plans/plan.ts';

/** `admit SERVER`: a new or re-formatted store joins at the highest generation of the cluster. */
export const admitPlanSchema = z.strictObject({
  ...planHead,
  kind: z.literal('admit'),
  server: serverIdSchema,
  storeId: storeIdSchema.exactOptional(),
  /** Further stores that join at the same generation. */
  others: z.array(z.strictObject({ server: serverIdSchema, storeId: storeIdSchema })).exactOptional(),
  generation: generationSchema.exactOptional(),
  /** The sources that reported the generation. */
  toldBy: z.array(z.string()),
});

export type AdmitPlan = Frozen<z.infer<typeof admitPlanSchema>>;

export const admitResultSchema = plannedResult(admitPlanSchema.shape, {
  result: z.object({ server: serverIdSchema, storeId: storeIdSchema, generation: generationSchema }),
});

export interface AdmitPlanInput {
  readonly observation: Observation;
  readonly clusterName: string;
  readonly server: ServerId;
  readonly others?: readonly ServerId[];
  /** True if a configured repository was unreachable, and so may know this cluster. */
  readonly repositoryKnows: boolean;
}

export type PlannedStore = Pick<AdmitPlan, 'server' | 'storeId'>;

export function listStores(plan: Draft<AdmitPlan>): PlannedStore[] {
  return [plan, ...(plan.others ?? [])];
}

/**
 * The servers that `--all` selects: those with a new store that may join. If there are none, it selects a
 * member, so that the plan has nothing to do. Without any member, the plan is refused.
 */
export function selectNewServers(observation: Observation): ServerId[] {
  const { servers } = observation;
  const usable = servers.filter((one) => storeProblems(observation, one.serverId, one.answer).length === 0);
  const fresh = usable.filter(({ answer }) => answer.kind === 'unadmitted');
  const selected = [fresh, usable.slice(0, 1)].find(({ length }) => length > 0) ?? servers;
  return selected.map(({ serverId }) => serverId);
}

/** Leaves out the servers that are already members, and refuses the plan if any other cannot join. Pure. */
export function draftAdmit({ others = [], ...input }: AdmitPlanInput): Draft<AdmitPlan> {
  const own = draftStore(input);
  const drafts = [own, ...others.map((server) => draftStore({ ...input, server }))];
  const refused = drafts.find(({ decision }) => decision === 'refuse');
  if (refused !== undefined) return refused;
  const [first = own, ...rest] = drafts.filter(({ decision }) => decision === 'apply');
  const stores = rest.flatMap(({ server, storeId }) => (storeId === undefined ? [] : { server, storeId }));
  return stores.length === 0 ? first : { ...first, others: stores };
}

/** Whether a newly formatted store may join, and at which generation (protocol §1). */
function draftStore(input: AdmitPlanInput): Draft<AdmitPlan> {
  const { observation, clusterName, server } = input;
  const answer: ServerAnswer | undefined = observation.servers.find((one) => one.serverId === server)?.answer;
  const seen = founding(input) ?? generationsSeen(observation);
  const isIn = answer?.kind === 'answered' && !answer.offline && !answer.status.retired;
  const problems = isIn
    ? []
    : [...storeProblems(observation, server, answer), ...generationProblems(input, seen)];
  const { generation, toldBy } = seen;
  const storeId = answer === undefined || answer.kind === 'silent' ? undefined : answer.status.storeId;
  const isRefused = problems.length > 0 || generation === undefined;
  const decision = isIn ? 'nothing to do' : isRefused ? 'refuse' : 'apply';
  const assumption =
    toldBy.length === 0
      ? 'This cluster has never been used: no reachable server or store knows of any log or recovery.'
      : `Any recovery of this cluster that is in progress is known to ${listSources(toldBy)}.`;
  return {
    schemaVersion: 1,
    kind: 'admit',
    cluster: { id: observation.clusterId, name: clusterName },
    decision,
    problems,
    needs: [],
    given: [],
    assumptions: decision === 'apply' ? [assumption] : [],
    server,
    ...(storeId !== undefined && { storeId }),
    ...(generation && { generation }),
    toldBy,
  };
}

/**
 * Detects a cluster that was never used: every server is reachable and unadmitted, and no source knows a log
 * or a recovery.
 */
function founding({ observation, repositoryKnows }: AdmitPlanInput): GenerationsSeen | undefined {
  const isNew =
    !repositoryKnows &&
    observation.registerReadable &&
    !hasDamagedRegister(observation) &&
    observation.chains.length === 0 &&
    observation.repository?.greatestClaim === undefined &&
    observation.servers.every(({ answer }) => answer.kind === 'unadmitted');
  return isNew ? { generation: FIRST_GENERATION, toldBy: [] } : undefined;
}

function storeProblems(
  observation: Observation,
  server: ServerId,
  answer: ServerAnswer | undefined,
): string[] {
  if (answer === undefined || answer.kind === 'silent')
    return [`${server} is unreachable, so its store cannot be identified.`];
  if (answer.kind === 'other cluster') return [`${server} belongs to cluster ${answer.status.clusterId}.`];
  if (answer.kind === 'answered' && answer.offline) return [`${server} is unreachable.`];
  if (answer.status.serverId !== server)
    return [`The address of ${server} belongs to ${answer.status.serverId}.`];
  const retired = storesRetired(observation);
  const named = [...storesNamed(observation, server)].filter((store) => retired.has(store));
  if (named.length === 0 && !answer.status.retired) return [];
  return [
    `${server} was permanently retired${named.length > 0 ? ` (store ${named.join(', ')})` : ''}, ` +
      'and later recoveries assume that it never returns. Give the machine a new server id.',
  ];
}

/** A retired server takes part in no later recovery, and once it has left the configuration it cannot be asked. */
function isRemoved(
  observation: Observation,
  { serverId, configured }: Observation['servers'][number],
): boolean {
  if (configured) return false;
  const retired = storesRetired(observation);
  return [...storesNamed(observation, serverId)].some((store) => retired.has(store));
}

/** A damaged register may have held a later generation. */
function hasDamagedRegister({ rejected }: Observation): boolean {
  return rejected.some(({ source }) => source === 'register');
}

/** A generation is known to be the highest only if every source that could know a higher one has answered. */
function generationProblems(input: AdmitPlanInput, seen: GenerationsSeen): string[] {
  const { observation, server, repositoryKnows } = input;
  if (repositoryKnows && founding({ ...input, repositoryKnows: false }) !== undefined)
    return [
      'The cluster seems to be new, but its repository may know otherwise. Make the repository readable. ' +
        'If it is an empty directory, mount its share, or remove the directory so that it is created again.',
    ];
  const { generation, registered } = seen;
  const silent = observation.servers.filter(
    (one) => one.serverId !== server && one.answer.kind === 'silent' && !isRemoved(observation, one),
  );
  const isKnown = silent.length === 0 || (registered !== undefined && !hasDamagedRegister(observation));
  if (generation === undefined || !isKnown) {
    const undamaged = observation.registerReadable ? 'is empty' : 'is unreachable';
    const metaStore = hasDamagedRegister(observation) ? 'has a damaged register' : undamaged;
    const servers =
      silent.length > 0
        ? `these servers are unreachable: ${names(silent.map((one) => one.serverId))}`
        : 'no server has a generation';
    const advice =
      observation.registerReadable &&
      observation.repository !== undefined &&
      silent.some(({ configured }) => !configured)
        ? ' If those servers no longer exist, run `vlog-dr rebuild-metastore --from-loglets --from-backup` first, and then admit the new disks.'
        : '';
    return [
      `The highest generation of the cluster is unknown: the MetaStore ${metaStore}, and ${servers}.${advice}`,
    ];
  }
  if (registered !== undefined && compareGenerations(registered, generation) < 0)
    return [
      `The servers are at generation ${describeGeneration(generation)}, ` +
        `but the registers are at generation ${describeGeneration(registered)}. Finish that recovery first.`,
    ];
  return [];
}

/** Every log has a snapshot, so the snapshots are only counted. */
export function listSources(toldBy: readonly string[]): string {
  const others = toldBy.filter((name) => !name.startsWith('snapshot '));
  const snapshots = toldBy.length - others.length;
  return listed(snapshots > 1 ? [...others, `${snapshots} snapshots`] : toldBy);
}
