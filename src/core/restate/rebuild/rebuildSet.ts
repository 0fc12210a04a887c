import { decideVerdict, type Verdict } from '../../evidence.ts';
import { listOf } from '../../text.ts';
import { showsExistence } from '../logs/loglets.ts';
import { type ClusterIdentity, generationsAfter, identify, makeNodeTable } from '../nodes/nodeTable.ts';
import { newestCopy } from '../sets.ts';
import {
  type ClusterNode,
  contradiction,
  EPOCH_PREFIX,
  NODES,
  type NodesConfiguration,
  PARTITIONS,
  type Problem,
  RULES,
  SCHEMA,
} from '../values.ts';
import { findForeignLogs } from './foreignCaches.ts';
import { describeUnrelated } from './foreignDeployments.ts';
import { chooseFeatures, findContradictedFlags, formatFeatures } from './provisioning.ts';
import { rebuildChains } from './rebuildChains.ts';
import { type RebuiltEpoch, rebuildEpochs, rebuildTable } from './rebuildPartitions.ts';
import type { RebuiltLog } from './rebuiltLog.ts';
import {
  asCopy,
  asMade,
  isLive,
  nodeIdAt,
  type RebuiltRegister,
  type SetEvidence,
  versionsSeen,
} from './setEvidence.ts';
import type { Unknown } from './unknown.ts';

export interface RebuiltSet {
  readonly identity?: ClusterIdentity;
  readonly nodes: readonly ClusterNode[];
  readonly registers: readonly RebuiltRegister[];
  readonly logs: readonly RebuiltLog[];
  readonly unknowns: readonly Unknown[];
  /**
   * The ids of leaders whose records are skipped by their own partition. Restarting such a node lets a new
   * leader start with the raised epoch.
   */
  readonly passedOver: ReadonlySet<number>;
  /**
   * If nodes are given up: the logs that an inspection would hold, and the partitions that need one. See
   * `inspection.ts`.
   */
  readonly inspection?: { readonly heldLogs: readonly number[]; readonly partitions: readonly number[] };
  /** Problems that do not belong to a single log. */
  readonly problems: readonly Problem[];
}

/**
 * Rebuilds a complete set of registers from the surviving evidence, because registers are only usable as a
 * set. Each register comes from the newest copy that belongs to *this* cluster. The chains are then completed
 * from the log-servers, and registers without any copy are constructed.
 */
export function rebuildSet(evidence: SetEvidence): RebuiltSet {
  const { identity, problems } = identify(evidence);
  const nodes = rebuildNodes(evidence, identity);
  const chains = rebuildChains(evidence, nodes.nodes);
  const table = rebuildTable(evidence, chains.logs);
  const { epochs, registers: epochRegisters } = rebuildEpochs(evidence, {
    nodes: nodes.nodes,
    table: table.table,
    logs: chains.logs,
  });
  const foreign = findForeignLogs(evidence);
  const read = [nodes.register, chains.register, table.register, ...epochRegisters];
  const registers = [...read, ...others(evidence, new Set(read.map(({ key }) => key)))];
  return {
    ...(identity !== undefined && { identity }),
    nodes: nodes.nodes,
    registers,
    logs: foreign.length > 0 ? chains.logs.map((log) => ({ ...log, verdict: 'contradiction' })) : chains.logs,
    passedOver: new Set(epochs.flatMap(({ passedOver }) => passedOver?.id ?? [])),
    unknowns: [...listUnknowns(evidence, registers, epochs), ...listOf(chains.unknown)],
    problems: [
      ...problems,
      ...nodes.problems,
      ...chains.problems,
      ...findContradictedFlags(evidence, chains.logs),
      ...olderThanLive(evidence, registers),
      ...foreign,
    ],
  };
}

/** The verdict for the whole set, which covers both the shared problems and those of each log. */
export function verdictOfSet({ problems, logs }: RebuiltSet): Verdict {
  return decideVerdict([...problems, ...logs.flatMap((log) => log.problems)]);
}

/**
 * Copies the deployments, the rules and any unknown registers byte for byte. The first two keep their versions
 * for now, because a higher version would replace the partitions' own copies, which may be later.
 */
function others(evidence: SetEvidence, read: ReadonlySet<string>): RebuiltRegister[] {
  const { sets } = evidence;
  const keys = new Set(sets.flatMap(({ registers }) => [...registers.keys()]));
  return [...keys]
    .filter((key) => !read.has(key))
    .sort()
    .flatMap((key) => {
      const copy = newestCopy(key, sets);
      return copy === undefined ? [] : [asCopy(key, copy)];
    });
}

/**
 * Reports registers for which a live node holds a newer value than any readable copy. If the older value were
 * restored, the nodes would refuse it, every later change would fail, and the first reconfiguration would
 * leave its log sealed.
 */
function olderThanLive(evidence: SetEvidence, registers: readonly RebuiltRegister[]): Problem[] {
  const cached = evidence.observed.flatMap(({ ident }) => [...(ident?.versions.keys() ?? [])]);
  const keys = new Set([...registers.map(({ key }) => key), ...cached]);
  return [...keys].flatMap((key) => {
    const { live } = versionsSeen(evidence, key);
    const copy = newestCopy(key, evidence.sets);
    if (key.startsWith(EPOCH_PREFIX) || live <= (copy?.value.version ?? 0)) return [];
    const holder = evidence.observed.find(({ ident }) => (ident?.versions.get(key) ?? 0) === live);
    const newest =
      copy === undefined
        ? 'no copy can be read'
        : `the newest copy that can be read is version ${copy.value.version} (${copy.set.name})`;
    return contradiction(
      `${holder?.name ?? holder?.address ?? 'A live node'} caches version ${live} of ${key}, ` +
        `but ${newest}. The nodes would refuse an older version, and every later change would fail.`,
    );
  });
}

/**
 * Partitions remember past calls, so a query can list the services that were called but are not registered.
 */
export const HOW_TO_SEE_SERVICES =
  '`restate services list` lists the registered services, and `restate sql "SELECT DISTINCT target_service_name FROM sys_invocation WHERE target_service_name NOT IN (SELECT name FROM sys_service)"` lists the services that were called but are not registered.';

const BACKUP = 'a backup (`--from-backup`)';
const PARTITION_FILES =
  '`partitionSnapshots` in the configuration, or `--from-data-dir` with a copy of a node';

function listUnknowns(
  { sets, stated, unrelatedDeployments }: SetEvidence,
  registers: readonly RebuiltRegister[],
  epochs: readonly RebuiltEpoch[],
): Unknown[] {
  const isKnown = (key: string) => sets.some((set) => set.registers.has(key));
  const contentOf = (key: string) => registers.find((register) => register.key === key)?.content;
  const hasLiveCache = sets.some((set) => set.source === 'cache');
  const unknowns: Unknown[] = [];
  const nodes = contentOf(NODES);
  if (nodes?.kind === 'nodes' && nodes.base === undefined)
    unknowns.push({
      code: 'FEATURES',
      guess: formatFeatures(nodes.nodes.features),
      what: 'features and locations of the nodes',
      consequence:
        `The features are set to ${formatFeatures(nodes.nodes.features)}, ` +
        `${stated.features ? 'as --features says' : 'the default of this Restate version'}. ` +
        'If the cluster had others, a call that is repeated with its idempotency key runs a second time. ' +
        'Replication across zones finds no zones.',
      supply: `${BACKUP}, or \`--features LIST\` (\`none\` for a cluster that was created before Restate 1.7)`,
      guessed: true,
    });
  const table = contentOf(PARTITIONS);
  if (table?.kind === 'table' && table.base === undefined)
    unknowns.push({
      code: 'PARTITION_TABLE',
      guess: String(table.table.partitions.length),
      what: 'the partition table',
      consequence:
        `The keys are divided equally among ${table.table.partitions.length} partitions, as Restate ` +
        'divides them. If the cluster had more partitions, services look for their state in the wrong one.',
      supply: `${BACKUP}, or \`--partitions N\``,
      guessed: true,
    });
  // A node that has joined a rebuilt store caches only what that store has.
  if (!isKnown(SCHEMA) && (!hasLiveCache || stated.lost !== undefined))
    unknowns.push({
      code: 'SERVICES',
      what: 'services and deployments',
      consequence:
        'The recovery reads them from the logs once the nodes have joined. If the logs were trimmed, it ' +
        'needs one of the following sources, and leaves them in the partitions until you supply it.',
      supply: `${BACKUP}, ${PARTITION_FILES}`,
      guessed: false,
      mayBeMissing: true,
    });
  const schema = newestCopy(SCHEMA, sets);
  if (schema?.set.source === 'backup')
    unknowns.push({
      code: 'SERVICES_SINCE_BACKUP',
      what: `services and deployments that were registered after ${schema.set.name}`,
      consequence:
        'The recovery reads them from the logs once the nodes have joined. If the logs were trimmed, it ' +
        'needs one of the following sources, and leaves them in the partitions until you supply it. ' +
        'Until then, the deployments of the backup receive no calls.',
      supply: `a newer backup, ${PARTITION_FILES}`,
      guessed: false,
      mayBeMissing: true,
    });
  if (unrelatedDeployments !== undefined)
    unknowns.push({
      code: 'SERVICES_OWNER',
      what: 'whether the deployments that the nodes use are this cluster’s',
      consequence:
        `${describeUnrelated(unrelatedDeployments)} ` +
        'In that case, register those of this cluster with `--force` after the rebuild, and remove the others.',
      supply: 'a backup that was taken after they were registered',
      guessed: true,
      mayBeMissing: true,
    });
  // Only the store itself can show that there are no rules.
  if (!isKnown(RULES) && !sets.some(({ source, registers: { size } }) => source === 'store' && size > 0))
    unknowns.push({
      code: 'RULES',
      what: 'limits and concurrency rules',
      consequence: 'The recovery reads them from the logs, unless those were trimmed.',
      supply: `${BACKUP}, ${PARTITION_FILES}`,
      guessed: false,
    });
  if (epochs.some(({ from }) => from === 'guessed'))
    unknowns.push({
      code: 'PARTITION_HOLDERS',
      what: 'which nodes hold the state of a partition',
      consequence:
        'A replica that is placed on a node without that state must read the whole log. ' +
        'That is impossible if the log was trimmed and there is no snapshot repository.',
      supply: `${BACKUP}, or \`dataDir\` of each node in the configuration`,
      guessed: true,
    });
  return unknowns;
}

interface RebuiltNodes {
  readonly nodes: readonly ClusterNode[];
  readonly register: RebuiltRegister;
  readonly problems: readonly Problem[];
}

/**
 * Rebuilds the nodes configuration from its newest copy or, if there is none, from the nodes and their data
 * directories.
 */
export function rebuildNodes(evidence: SetEvidence, identity: ClusterIdentity | undefined): RebuiltNodes {
  const copy = newestCopy(NODES, evidence.sets);
  const known = copy?.set.nodes;
  if (copy === undefined || known === undefined) return makeNodes(evidence, identity);
  if (isLive(evidence, NODES, copy))
    return { nodes: known.nodes, register: asCopy(NODES, copy), problems: [] };
  const generations = generationsAfter(known, evidence.observed);
  const before = known.nodes.map((node) => ({
    ...node,
    generation: generations.get(node.id) ?? node.generation,
  }));
  const { nodes: joined, problems } = joinedSince(evidence, known);
  const nodes = [...before, ...joined];
  const content = { kind: 'nodes' as const, base: copy.value, nodes: { ...known, nodes } };
  const names = joined.map(({ name }) => name).join(', ');
  const from = joined.length === 0 ? copy.set.name : `${copy.set.name}, with ${names}, which joined later`;
  return { nodes, register: asMade(evidence, { key: NODES, content, from }), problems };
}

/**
 * Finds the nodes that joined after an old configuration was written. They may hold the only copies of some
 * records, so leaving them out would end a log before acknowledged records. A node that holds nothing may be
 * new, and joins by itself.
 */
function joinedSince(evidence: SetEvidence, { nodes: known, removedIds = [] }: NodesConfiguration) {
  const observed = evidence.observed.filter(({ address }) => {
    const id = nodeIdAt(evidence, known, address);
    if (id !== undefined) return known.every((node) => node.id !== id) && !removedIds.includes(id);
    return evidence.stored.get(address)?.some(showsExistence) === true;
  });
  return makeNodeTable(observed);
}

function makeNodes(evidence: SetEvidence, identity: ClusterIdentity | undefined): RebuiltNodes {
  const { name } = evidence.configured;
  const { nodes, problems } = makeNodeTable(evidence.observed);
  const fingerprint = identity?.fingerprint ?? 0n;
  const content = {
    kind: 'nodes' as const,
    nodes: { version: 0, clusterName: name, fingerprint, features: chooseFeatures(evidence), nodes },
  };
  return {
    nodes,
    register: asMade(evidence, { key: NODES, content, from: 'the nodes and their directories' }),
    problems: identity === undefined ? [...problems, unknownFingerprint(name)] : problems,
  };
}

function unknownFingerprint(name: string): Problem {
  return contradiction(
    `The fingerprint of cluster ${name} is unknown. It is stored in the \`.cluster-marker\` of every ` +
      "node's directory. Give `--from-data-dir`, or `cluster.fingerprint` in the configuration.",
  );
}
