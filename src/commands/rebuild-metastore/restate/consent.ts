import type { AcceptedLoss, Risk } from '../../../core/consent.ts';
import { logId, type ServerId } from '../../../core/ids.ts';
import { SERVICE_NOUNS } from '../../../core/restate/application/recoveredServices.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import type { PlannedRegister, RestateLogPlan } from '../../../core/restate/rebuild/rebuildPlan.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import type { LogletSpan, RebuiltLog, RebuiltSegment } from '../../../core/restate/rebuild/rebuiltLog.ts';
import { nodeIdAt } from '../../../core/restate/rebuild/setEvidence.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, formatReplication, NODES, toServerId } from '../../../core/restate/values.ts';
import { listOf } from '../../../core/text.ts';
import { listHostRisks, mayServeElsewhere } from '../../../engines/metastore/newCluster/plan.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { distinctSets } from '../native/consent.ts';
import type { NewEtcd, RegistersPlan } from './schema.ts';

export interface RegistersConsent {
  readonly acceptLoss: AcceptedLoss;
  /** Log ids, names or ids of nodes, and `cluster` for guesses about the other registers. */
  readonly acceptUnproven: ReadonlySet<string>;
  readonly oldMetaStoreDestroyed: boolean;
  readonly areProducersStopped?: boolean;
  /** The names of the nodes that are declared lost. */
  readonly lost?: ReadonlySet<string>;
}

interface Planning {
  readonly observation: RestateObservation;
  readonly newEtcd?: NewEtcd | undefined;
  /** Whether the run itself will settle the pending problems of this log, or stop. */
  readonly isChecked: (logId: number) => boolean;
}

/** The flags that an operator must give, each for its own risk; `--yes` implies none of them. */
export function consentNeeded(
  rebuilt: RebuiltSet,
  unknowns: RegistersPlan['unknowns'],
  { observation, newEtcd, isChecked }: Planning,
): Risk[] {
  const needs = rebuilt.logs.flatMap(({ logId, problems }) =>
    (['loss', 'unproven'] as const)
      .filter((risk) =>
        problems.some(
          ({ weighs, isPending, consentFor }) =>
            weighs === risk && consentFor === undefined && !(isPending && isChecked(logId)),
        ),
      )
      .map((risk): Risk => ({ kind: `accept-${risk}`, subject: `${logId}` })),
  );
  // A consent for each log would also accept the ends that its records turn out not to decide.
  const doubted = rebuilt.logs.flatMap(({ problems }) => problems.flatMap((one) => one.consentFor ?? []));
  for (const subject of new Set(doubted)) needs.push({ kind: 'accept-unproven', subject });
  for (const subject of lostByName(observation, rebuilt)) needs.push({ kind: 'lost', subject });
  if (unknowns.some(({ guessed }) => guessed)) needs.push({ kind: 'accept-unproven', subject: 'cluster' });
  const mayReturn = newEtcd !== undefined && mayServeElsewhere(newEtcd).length > 0;
  if (mayReturn || oldStoreCouldReturn(rebuilt, observation)) needs.push({ kind: 'old-metastore-destroyed' });
  return newEtcd === undefined ? needs : [...needs, ...listHostRisks(newEtcd)];
}

/**
 * Returns the nodes that the cluster will continue without. The operator must declare each of them lost by
 * name.
 */
function lostByName({ evidence }: RestateObservation, { nodes }: RebuiltSet): string[] {
  if (evidence.stated.lost === undefined) return [];
  const copy = newestCopy(NODES, evidence.sets)?.set.nodes;
  const before = new Map(copy?.nodes.map(({ id, storageState }) => [id, storageState]));
  return nodes.flatMap(({ id, name, storageState }) =>
    storageState === 'disabled' && before.get(id) !== 'disabled' ? [name] : [],
  );
}

/**
 * Whether the unreachable nodes held a majority of the lost store. If they returned with their data, they
 * would form a second control plane.
 */
function oldStoreCouldReturn(
  { nodes }: RebuiltSet,
  { store, nodes: answers, evidence }: RestateObservation,
): boolean {
  if (store.kind !== 'builtin' || store.state !== 'lost') return false;
  const members = nodes.filter(({ metadataState }) => metadataState === 'member');
  const answering = new Set(
    answers.flatMap(({ address, answer }) =>
      answer.kind === 'answered' ? [nodeIdAt(evidence, nodes, address)] : [],
    ),
  );
  // Ignore the nodes that were declared lost, because the operator has stated that they will never return.
  const silent = members.filter(({ id, storageState }) => storageState !== 'disabled' && !answering.has(id));
  return members.length > 0 && silent.length > members.length / 2;
}

/**
 * `all` covers every log and node, but not the guesses for the cluster, the deployments or the rules. A node can be
 * given by its name or its id.
 */
export function isGiven(
  { kind, subject }: Risk,
  { acceptLoss, acceptUnproven, lost, oldMetaStoreDestroyed, areProducersStopped = false }: RegistersConsent,
  nodes: RebuiltSet['nodes'],
): boolean {
  if (kind === 'accept-loss') {
    const isOfServices = Object.values<string>(SERVICE_NOUNS).includes(subject);
    return isOfServices && acceptLoss.names ? acceptLoss.names.includes(subject) : acceptLoss.has(subject);
  }
  const node = nodes.find(({ id, name }) => subject === (kind === 'lost' ? name : toServerId(id)));
  const spellings = node === undefined ? listOf(subject) : [node.name, toServerId(node.id)];
  if (kind === 'accept-unproven')
    return [...spellings, ...listOf(subject !== 'cluster' && 'all')].some((one) => acceptUnproven.has(one));
  if (kind === 'lost') return spellings.some((one) => lost?.has(one));
  if (kind === 'producers-stopped') return areProducersStopped;
  return kind === 'old-metastore-destroyed' && oldMetaStoreDestroyed;
}

/** Describes one log of a rebuilt set, for the text output and for `--json`. */
export function describeLog(log: RebuiltLog, registers: readonly PlannedRegister[]): RestateLogPlan {
  return {
    logId: logId(String(log.logId)),
    verdict: log.verdict,
    version: registers.find(({ key }) => key === CHAINS)?.version ?? 0,
    segments: log.segments.map(describeSegment),
    lastSegment: log.last,
    completed: log.completed,
    dropped: log.dropped.map(({ logletId, because }) => ({ logletId: logletName(logletId), because })),
    loss: {
      lost: [...log.lost],
      possiblyLost: log.atRisk === undefined ? [] : [log.atRisk],
      ...(log.application && { application: log.application }),
    },
    ...(log.archived && { archived: describeArchived(log.archived) }),
    ...(log.fillers && { fillers: { logletId: logletName(log.fillers.logletId), count: log.fillers.count } }),
    ...(log.undecided && { undecided: log.undecided.loglets.map(logletName) }),
    ...(log.toCopy && { toCopy: nameSpan(log.toCopy) }),
    ...(log.earlierToCopy && { earlierToCopy: log.earlierToCopy.map(nameSpan) }),
    problems: log.problems.map(({ message }) => message),
    wouldSettle: distinctSets(log.problems.flatMap(({ wouldSettle }) => (wouldSettle ?? []) as ServerId[][])),
    orphans: [],
  };
}

function nameSpan(span: LogletSpan): NonNullable<RestateLogPlan['toCopy']> {
  return { ...span, logletId: logletName(span.logletId) };
}

function describeArchived({
  logletId,
  surviving,
  ...span
}: NonNullable<RebuiltLog['archived']>): NonNullable<RestateLogPlan['archived']> {
  const named = surviving.map(nameSpan);
  return { ...span, logletId: logletName(logletId), ...(named.length > 0 && { surviving: named }) };
}

const ORIGINS: Readonly<Record<RebuiltSegment['from'], string>> = {
  register: 'listed in a register',
  loglets: 'found on the log-servers',
  archive: 'copied by this recovery from the record archive and the surviving nodes',
  fillers: 'written by this recovery to advance sequence numbers',
};

function describeSegment(rebuilt: RebuiltSegment): RestateLogPlan['segments'][number] {
  const { segment, end, from, observed } = rebuilt;
  const isReplicated = segment.kind === 'replicated';
  const evidence = listOf(ORIGINS[from], observed !== undefined && tailText(observed));
  return {
    index: segment.index,
    logletId: isReplicated ? logletName(segment.logletId) : '',
    start: segment.base,
    ...(end !== undefined && { end }),
    kind: segment.kind,
    nodeset: isReplicated ? segment.nodeset.map(toServerId) : [],
    ...(isReplicated && { replication: formatReplication(segment.replication) }),
    sealedOn: [...(observed?.sealedOn ?? [])],
    responders: [...(observed?.answering ?? [])],
    evidence,
  };
}

function tailText({ bounds, highestLocal, trimPoint }: NonNullable<RebuiltSegment['observed']>): string {
  const trimmed = trimPoint > 0n ? `, trimmed up to ${trimPoint}` : '';
  return `offsets: global tail ${bounds.told}, highest local tail ${highestLocal}${trimmed}`;
}
