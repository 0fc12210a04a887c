import { byDomain, namedScopes, type ScopedCopies } from '../../durability.ts';
import type { ServerId } from '../../ids.ts';
import { type QuorumSystem, quorumSystem, type Voter } from '../../quorum.ts';
import type { ScatteredCopy } from '../evidence.ts';
import { type ClusterNode, type StorageState, toServerId } from '../values.ts';

/**
 * A loglet id has the log id in its upper 32 bits and the segment index in its lower 32. Loglets can
 * therefore be found even if no register names them.
 */
const INDEX_BITS = 32n;

export function makeLogletId(logId: number, index: number): bigint {
  return (BigInt(logId) << INDEX_BITS) | BigInt(index);
}

export function splitLogletId(logletId: bigint): { readonly logId: number; readonly index: number } {
  return { logId: Number(logletId >> INDEX_BITS), index: Number(BigInt.asUintN(32, logletId)) };
}

/** Formats a loglet id as Restate prints it, such as `1_0`. */
export function logletName(logletId: bigint): string {
  const { logId, index } = splitLogletId(logletId);
  return `${logId}_${index}`;
}

/** Parses a loglet name such as `1_0`. */
export function logletNamed(name: string): bigint {
  const [logId, index] = name.split('_').map(Number);
  return makeLogletId(logId ?? 0, index ?? 0);
}

/**
 * Whether an answer shows that the loglet existed. An empty, open loglet looks like one that never existed.
 */
export function showsExistence(copy: ScatteredCopy): boolean {
  return copy.sealed || copy.localTail > 1n || copy.knownGlobalTail > 1n || copy.trimPoint > 0n;
}

/** The search for a log's segments, and the search for logs, stop after this many consecutive unused ids. */
const BLANKS = 4;

/**
 * Returns the loglet ids to query next, given all answers so far: the first indexes of every known log and of
 * the logs that follow it, and the indexes after the last segment found. The result is empty when the search
 * is complete. `known` lists the loglets that a register names; a log is queried from its first known loglet
 * onwards.
 */
export function nextToAsk(
  asked: ReadonlySet<bigint>,
  answers: readonly ScatteredCopy[],
  known: readonly bigint[],
): bigint[] {
  const firsts = new Map<number, number>();
  const lasts = new Map<number, number>();
  for (const { logId, index } of known.map(splitLogletId)) {
    firsts.set(logId, Math.min(index, firsts.get(logId) ?? index));
    lasts.set(logId, Math.max(index, lasts.get(logId) ?? index));
  }
  for (const { logId, index } of answers.filter(showsExistence).map((copy) => splitLogletId(copy.logletId)))
    lasts.set(logId, Math.max(index, lasts.get(logId) ?? index));
  const logs = new Set([-1, ...lasts.keys()].flatMap((logId) => indexesBehind(logId)));
  for (const logId of lasts.keys()) logs.add(logId);
  return [...logs].flatMap((logId) => {
    const first = firsts.get(logId) ?? 0;
    const last = lasts.get(logId) ?? first - 1;
    const indexes = [...Array(last + 1 - first).keys()].map((index) => first + index);
    return [...indexes, ...indexesBehind(last)]
      .map((index) => makeLogletId(logId, index))
      .filter((id) => !asked.has(id));
  });
}

function indexesBehind(last: number): number[] {
  return Array.from({ length: BLANKS }, (_, index) => last + 1 + index);
}

export interface StorageMember extends Voter {
  readonly state: StorageState;
}

/**
 * Only `disabled` takes a node out of the nodesets that name it: `gone` and `data-loss` must still answer.
 */
export function effectiveNodeset(nodeset: readonly StorageMember[]): readonly StorageMember[] {
  return nodeset.filter((member) => member.state !== 'disabled');
}

/**
 * A node in the state `data-loss` reports that it may lack acknowledged records, so its answer is not
 * authoritative.
 */
function isAuthoritative(member: StorageMember): boolean {
  return member.state !== 'data-loss';
}

/** `with risk` means that there is an f-majority only if nodes that have lost data are counted. */
export type FMajority = 'yes' | 'with risk' | 'no';

/**
 * Checks Bifrost's f-majority: at *some* named scope, at least (domains − copies) + 1 domains of the
 * effective nodeset, and never fewer than one, must be complete. A domain is complete if all its nodes
 * answered, and either all or none of them have lost data.
 */
export function fMajority(
  copies: ScopedCopies,
  nodeset: readonly StorageMember[],
  answered: ReadonlySet<ServerId>,
): FMajority {
  const effective = effectiveNodeset(nodeset);
  const verdicts = namedScopes(copies).map(({ scope, need }): FMajority => {
    const domains = byDomain(scope, effective);
    const complete = [...domains.values()].filter((domain) =>
      domain.every((member) => answered.has(member.serverId)),
    );
    const sound = complete.filter((domain) => domain.every(isAuthoritative)).length;
    const lossy = complete.filter((domain) => !domain.some(isAuthoritative)).length;
    const needed = Math.max(0, domains.size - need) + 1;
    return sound >= needed ? 'yes' : sound + lossy >= needed ? 'with risk' : 'no';
  });
  return verdicts.find((one) => one === 'yes') ?? verdicts.find((one) => one === 'with risk') ?? 'no';
}

/**
 * Returns the quorum system whose seal quorums are the f-majorities, so that margins and missing sets are
 * computed by the same code as for native clusters. A replication that asks for more domains than exist is
 * treated as asking for all of them.
 */
export function sealSystem(copies: ScopedCopies, nodeset: readonly StorageMember[]): QuorumSystem {
  const effective = effectiveNodeset(nodeset);
  const fitting = Object.fromEntries(
    namedScopes(copies).map(({ scope, need }) => [scope, Math.min(need, byDomain(scope, effective).size)]),
  );
  return quorumSystem({ kind: 'scopes', copies: fitting }, effective);
}

/**
 * Returns the sets of nodes that make a record durable. It uses the whole nodeset, including nodes that are
 * now disabled.
 */
export function writeSystem(copies: ScopedCopies, nodeset: readonly Voter[]): QuorumSystem {
  return quorumSystem({ kind: 'scopes', copies }, nodeset);
}

/** Whether these nodes are in enough domains of every named scope. */
export function spans(copies: ScopedCopies, members: readonly Voter[]): boolean {
  return namedScopes(copies).every(({ scope, need }) => byDomain(scope, members).size >= need);
}

/**
 * Whether these members of an existing loglet can accept its records. Despite its name, `read-only` excludes a node
 * only from new loglets.
 */
export function canWrite(copies: ScopedCopies, nodeset: readonly StorageMember[]): boolean {
  const writable = nodeset.filter(({ state }) => state === 'read-write' || state === 'read-only');
  return spans(copies, writable);
}

/**
 * Returns a nodeset's members with their states. A node that was deleted from the configuration counts as
 * disabled.
 */
export function membersOf(nodeset: readonly number[], nodes: readonly ClusterNode[]): StorageMember[] {
  return nodeset.map((id) => {
    const node = nodes.find((one) => one.id === id);
    return {
      serverId: toServerId(id),
      // The engine writes `region.zone`.
      location: node?.location.replaceAll('.', '/') ?? '',
      state: node?.storageState ?? 'disabled',
    };
  });
}
