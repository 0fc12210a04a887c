import { ascending, largest } from '../../compare.ts';
import { containsCommitQuorum } from '../../quorum.ts';
import { inflect, listed } from '../../text.ts';
import { logletName, membersOf, writeSystem } from '../logs/loglets.ts';
import { hasLogs } from '../sets.ts';
import { CHAINS, type ClusterNode, nodeName, type Problem, toServerId } from '../values.ts';
import type { LogletAnswer, LogletShape } from './rebuiltLog.ts';
import { listBlankNodes, nodeIdAt, type SetEvidence } from './setEvidence.ts';

interface Testimony {
  readonly nodes: readonly ClusterNode[];
  readonly shape: LogletShape;
  /** Nodes whose log-server answered. */
  readonly answering: ReadonlySet<number>;
  /** Whether the metadata store already has these chains, so that the rebuild decides nothing. */
  readonly isInStore: boolean;
}

/**
 * A log-server with a new disk, or with an older copy of its disk, answers like one that was never sent the later
 * records. Together with the unreachable nodes, it may have acknowledged records, and even loglets, that no other node
 * has seen. Nothing on a disk shows that it is the newest one, so only a node that has kept running is trusted.
 */
export function doubtWitnesses(evidence: SetEvidence, testimony: Testimony): Problem | undefined {
  const { nodes, shape, answering, isInStore } = testimony;
  const system = writeSystem(shape.replication, membersOf(shape.nodeset, nodes));
  // Without a write quorum that answers, each log reports the unreachable nodes itself.
  if (!containsCommitQuorum(system, new Set([...answering].map(toServerId)))) return undefined;
  const running = listKeptRunning(evidence);
  const silent = shape.nodeset.filter((id) => !answering.has(id));
  const unlisted = isInStore || running.length > 0 ? [] : listUnlisted(evidence, nodes);
  const couldHide = (doubted: readonly number[]): boolean =>
    doubted.length > 0 &&
    silent.length + unlisted.length > 0 &&
    (unlisted.length > 0 || containsCommitQuorum(system, new Set([...silent, ...doubted].map(toServerId))));
  const name = (ids: readonly number[]): string => listed(ids.map((id) => nodeName(nodes, id)));
  const missing = listed([...silent.map((id) => `${nodeName(nodes, id)} (${toServerId(id)})`), ...unlisted]);
  const report = (reason: string): Problem => ({
    weighs: 'unproven',
    message: `The logs may have further records on ${missing}, which cannot be reached. ${reason}`,
    ...(silent.length > 0 && { wouldSettle: [silent.map(toServerId)] }),
    unreachable: [...silent.map(toServerId), ...unlisted],
  });

  const blank = listBlankNodes(nodes, evidence).map(({ id }) => id);
  if (blank.length < answering.size && couldHide(blank))
    return report(
      `The other copies may have been lost with the emptied disk of ${name(blank)}. ` +
        'Continuing without those records may LOSE acknowledged work.',
    );
  const restarted = shape.nodeset.filter((id) => answering.has(id) && !running.includes(id));
  if (isInStore || !couldHide(restarted)) return undefined;
  const disks = `${inflect(restarted.length, 'disk')} of ${name(restarted)}`;
  return report(
    `Nothing shows that the cluster last ran on the present ${disks}. ` +
      'If any disk was put back from a snapshot or another copy, continuing may LOSE acknowledged work.',
  );
}

/**
 * An acknowledged record was stored on a write quorum. If fewer nodes reach it now, the others have lost it, and
 * Restate can seal the loglet without the remaining holders. Only the answers of a cluster at rest can be compared.
 */
export function doubtLastCopies(
  loglets: ReadonlyMap<bigint, readonly LogletAnswer[]>,
  { nodes, shape, answering }: Omit<Testimony, 'isInStore'>,
): Problem | undefined {
  const last = [...loglets]
    .sort(([one], [other]) => ascending(one, other))
    .findLast(([, given]) => given.some(({ copy }) => copy.knownGlobalTail > 1n));
  if (last === undefined) return undefined;
  const [logletId, given] = last;
  const acknowledged = given.map(({ copy }) => copy.knownGlobalTail).reduce(largest);
  const holders = given.filter(({ copy }) => copy.localTail >= acknowledged).map(({ nodeId }) => nodeId);
  const short = shape.nodeset.filter((id) => answering.has(id) && !holders.includes(id));
  const others = shape.nodeset.filter((id) => !short.includes(id)).map(toServerId);
  const system = writeSystem(shape.replication, membersOf(shape.nodeset, nodes));
  if (containsCommitQuorum(system, new Set(others))) return undefined;
  const names = listed(short.map((id) => nodeName(nodes, id)));
  return {
    weighs: 'unproven',
    message:
      `The last acknowledged records of loglet ${logletName(logletId)} have too few copies, because they are missing on ${names}. ` +
      'A disk was replaced, or is an older copy. Put the current disks back if you have them. ' +
      'Otherwise Restate may end the loglet before those records, and LOSE their work.',
  };
}

/** A rebuild that finds nothing to write has still not seen whether these nodes contradict the chains. */
export function doubtUnseen(evidence: SetEvidence, nodes: readonly ClusterNode[]): Problem | undefined {
  const answering = [...evidence.stored.keys()].map((address) => nodeIdAt(evidence, nodes, address));
  const silent = nodes.filter(
    ({ id, roles, storageState }) =>
      roles.includes('log-server') && storageState !== 'disabled' && !answering.includes(id),
  );
  if (silent.length === 0) return undefined;
  return {
    weighs: 'unproven',
    message:
      `The chains could not be compared with the records on ${listed(silent.map(({ name }) => name))}. ` +
      'That matters only if the disk of another node was replaced, or put back from a snapshot.',
    // Nothing is written, so there is nothing to consent to.
    unreachable: [],
  };
}

/** The unreachable nodes of the configuration that no register lists. They may have joined after the newest copy. */
function listUnlisted(evidence: SetEvidence, nodes: readonly ClusterNode[]): string[] {
  return evidence.observed.flatMap(({ address, name, ident }) =>
    ident === undefined && nodeIdAt(evidence, nodes, address) === undefined ? (name ?? address) : [],
  );
}

/** A node that has newer chains than the store received them before the store was lost, and has run since. */
function listKeptRunning({ sets, observed }: SetEvidence): number[] {
  if (!sets.some((set) => set.source === 'cache' && hasLogs(set))) return [];
  const stored = sets.find(({ source }) => source === 'store')?.registers.get(CHAINS)?.version ?? 0;
  return observed.flatMap(({ ident }) =>
    ident?.node !== undefined && (ident.versions.get(CHAINS) ?? 0) > stored ? ident.node.id : [],
  );
}
