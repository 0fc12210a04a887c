import { containsCommitQuorum } from '../../quorum.ts';
import { byName, inflect, listed } from '../../text.ts';
import { membersOf, writeSystem } from '../logs/loglets.ts';
import { type ClusterNode, nodeName, type Problem, toServerId } from '../values.ts';
import type { LogletShape, RebuiltLog } from './rebuiltLog.ts';
import { listBlankNodes, listEmptiedNodes, nodeIdAt, type SetEvidence } from './setEvidence.ts';
import type { Unknown } from './unknown.ts';

/** The log-servers on whose answers a rebuild depends. */
export interface Witnesses {
  readonly nodes: readonly ClusterNode[];
  /** Nodes whose log-server answered. */
  readonly answering: ReadonlySet<number>;
  /** Those of them that do not take part in any log until the rebuild lets them. */
  readonly resting: ReadonlySet<number>;
}

/**
 * A log-server with a new disk, or with an older copy of its disk, answers like one that was never sent the later
 * records. Together with the unreachable nodes, it may have acknowledged records, and even loglets, that no other node
 * has seen. Nothing on a disk shows that it is the newest one, so no log is proven without all log-servers.
 *
 * A consent is needed unless the nodes already run on the rebuilt chains, and so do whatever they would do anyway.
 */
export function doubtUnreachable(
  evidence: SetEvidence,
  { nodes, answering }: Witnesses,
  { shape, areChainsInUse }: { readonly shape: LogletShape; readonly areChainsInUse: boolean },
): Problem | undefined {
  // Without a write quorum that answers, each log reports the unreachable nodes itself.
  if (!isWriteQuorum(shape, nodes, [...answering])) return reportBlank(evidence, nodes);
  const silent = shape.nodeset.filter((id) => !answering.has(id));
  const unlisted = areChainsInUse ? [] : listUnlisted(evidence, nodes);
  const missing = [...silent.map((id) => nameWithId(nodes, id)), ...unlisted];
  const emptied = listEmptiedNodes(nodes, evidence).map(({ id }) => id);
  if (missing.length === 0) return areChainsInUse ? undefined : doubtEmptied(emptied, shape, nodes);
  const report = (risk: string, needsConsent: boolean): Problem => ({
    weighs: 'unproven',
    message: `The logs may have further records on ${listed(missing)}, which cannot be reached. ${risk}`,
    ...(silent.length > 0 && { wouldSettle: [silent.map(toServerId)] }),
    consentFor: needsConsent ? [...[...silent, ...emptied].map(toServerId), ...unlisted] : [],
  });
  const blank = emptied.map((id) => nameWithId(nodes, id));
  if (blank.length > 0)
    return report(
      `The other copies may have been lost with the emptied ${inflect(blank.length, 'disk')} of ${listed(blank)}. ` +
        'Continuing without those records may LOSE acknowledged work.',
      true,
    );
  return areChainsInUse
    ? report('That matters only if the disk of another node was put back from a snapshot.', false)
    : report(
        'If the disk of another node was put back from a snapshot, continuing may LOSE acknowledged work.',
        true,
      );
}

/**
 * A log can move to nodes that joined after the newest copy of the registers, and nothing on the older nodes' disks
 * names them. Only a running node, or a last segment that a register lists and that is still open, rules that out.
 */
export function doubtLaterNodes(logs: readonly RebuiltLog[], witnesses: Witnesses): Unknown | undefined {
  const { nodes, answering, resting } = witnesses;
  const mayHaveMoved = ({ segments, last }: RebuiltLog): boolean => {
    const { segment, from } = segments.at(-1) ?? {};
    return segment?.kind !== 'other' && (from !== 'register' || last !== 'active');
  };
  if (resting.size === 0 || resting.size < answering.size || !logs.some(mayHaveMoved)) return undefined;
  const known = nodes.filter(({ roles }) => roles.includes('log-server')).map(({ name }) => name);
  return {
    code: 'LOG_SERVERS',
    what: `whether the cluster had any log-server besides ${listed(known.toSorted(byName))}`,
    consequence:
      'If it had, the logs may have continued there, and that work is LOST. ' +
      'Add any other node to `nodes` in the configuration, and plan again.',
    supply: 'a newer backup (`--from-backup`), or a node that has kept running',
    guessed: true,
  };
}

function reportBlank(evidence: SetEvidence, nodes: readonly ClusterNode[]): Problem | undefined {
  const names = listBlankNodes(nodes, evidence).map(({ name }) => name);
  if (names.length === 0) return undefined;
  const message = `There is no record on ${listed(names)}. Restate stops a node that has lost its disk as soon as it joins.`;
  return { weighs: 'unproven', message, consentFor: [] };
}

function doubtEmptied(
  emptied: readonly number[],
  shape: LogletShape,
  nodes: readonly ClusterNode[],
): Problem | undefined {
  // `compareWithBackups` judges a write quorum of empty disks.
  if (emptied.length === 0 || isWriteQuorum(shape, nodes, emptied)) return undefined;
  return {
    weighs: 'unproven',
    message:
      `The logs may have had further records on ${listed(emptied.map((id) => nameWithId(nodes, id)))}, whose disk is empty. ` +
      'Put it back if it still exists. Otherwise, if the disk of another node was put back from a snapshot, ' +
      'continuing may LOSE acknowledged work.',
    consentFor: emptied.map(toServerId),
  };
}

export function isWriteQuorum(
  { replication, nodeset }: LogletShape,
  nodes: readonly ClusterNode[],
  ids: readonly number[],
): boolean {
  const system = writeSystem(replication, membersOf(nodeset, nodes));
  return containsCommitQuorum(system, new Set(ids.filter((id) => nodeset.includes(id)).map(toServerId)));
}

/** A consent names a node by its id, because a name could be mistaken for a log. */
export function nameWithId(nodes: readonly ClusterNode[], id: number): string {
  return `${nodeName(nodes, id)} (${toServerId(id)})`;
}

/** The unreachable nodes of the configuration that no register lists. They may have joined after the newest copy. */
function listUnlisted(evidence: SetEvidence, nodes: readonly ClusterNode[]): string[] {
  return evidence.observed.flatMap(({ address, name, ident }) =>
    ident === undefined && nodeIdAt(evidence, nodes, address) === undefined ? (name ?? address) : [],
  );
}
