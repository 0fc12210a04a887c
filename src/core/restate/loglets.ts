import { byDomain, namedScopes, type ScopedCopies } from '../durability.ts';
import type { ServerId } from '../ids.ts';
import { type QuorumSystem, quorumSystem, type Voter } from '../quorum.ts';
import type { ScatteredCopy } from './evidence.ts';
import { type ClusterNode, type StorageState, toServerId } from './values.ts';

/** Loglet ids are derived: `log << 32 | segment index`. That is what lets loglets be found that nobody names any more. */
const INDEX_BITS = 32n;

export function makeLogletId(logId: number, index: number): bigint {
  return (BigInt(logId) << INDEX_BITS) | BigInt(index);
}

export function splitLogletId(logletId: bigint): { readonly logId: number; readonly index: number } {
  return { logId: Number(logletId >> INDEX_BITS), index: Number(BigInt.asUintN(32, logletId)) };
}

/** As the engine prints it: `1_0`. */
export function logletName(logletId: bigint): string {
  const { logId, index } = splitLogletId(logletId);
  return `${logId}_${index}`;
}

/** The loglet that is printed so. */
export function logletNamed(name: string): bigint {
  const [logId, index] = name.split('_').map(Number);
  return makeLogletId(logId ?? 0, index ?? 0);
}

/** Whether an answer shows that the loglet existed. One that is empty and open looks like one that never did. */
export function showsExistence(copy: ScatteredCopy): boolean {
  return copy.sealed || copy.localTail > 1n || copy.knownGlobalTail > 1n || copy.trimPoint > 0n;
}

/** So many blank places in a row are taken for the end: of the segments of a log, and of the logs. */
const BLANKS = 4;

/**
 * Which loglets to ask for next, given all answers so far: the first places of every log that is known and of the logs
 * behind it, and the places behind the last segment that was found. Empty when nothing new can be found. `known` are
 * loglets that some register names: a log is then asked for from its first one on.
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

/** Only `disabled` takes a node out of the nodesets that name it: `gone` and `data-loss` must still answer. */
export function effectiveNodeset(nodeset: readonly StorageMember[]): readonly StorageMember[] {
  return nodeset.filter((member) => member.state !== 'disabled');
}

/** Whether records that were acknowledged before can be missing on an answering node: it says so itself. */
function isAuthoritative(member: StorageMember): boolean {
  return member.state !== 'data-loss';
}

/** `with risk`: only together with nodes that have lost data. */
export type FMajority = 'yes' | 'with risk' | 'no';

/**
 * Bifrost's f-majority: at *some* named scope, at least (domains − copies) + 1 domains of the effective nodeset are
 * complete, and never fewer than one. A domain is complete when all its nodes answered, and are alike in whether they
 * have lost data; mixed ones do not count.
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
 * The quorum system whose seal quorums are the f-majorities: a replication that asks for more domains than there are
 * asks for all of them, so that margins and missing sets come from the same code as everybody's.
 */
export function sealSystem(copies: ScopedCopies, nodeset: readonly StorageMember[]): QuorumSystem {
  const effective = effectiveNodeset(nodeset);
  const fitting = Object.fromEntries(
    namedScopes(copies).map(({ scope, need }) => [scope, Math.min(need, byDomain(scope, effective).size)]),
  );
  return quorumSystem({ kind: 'scopes', copies: fitting }, effective);
}

/** Which sets of nodes make a record durable: over the whole nodeset that it was written to, whoever is disabled now. */
export function writeSystem(copies: ScopedCopies, nodeset: readonly Voter[]): QuorumSystem {
  return quorumSystem({ kind: 'scopes', copies }, nodeset);
}

/** Whether these nodes can take new records: at every named scope enough domains with a writable node. */
export function canWrite(copies: ScopedCopies, nodeset: readonly StorageMember[]): boolean {
  const writable = nodeset.filter((member) => member.state === 'read-write');
  return namedScopes(copies).every(({ scope, need }) => byDomain(scope, writable).size >= need);
}

/** A nodeset's members with their states; a node that the configuration has deleted is out of every nodeset. */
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
