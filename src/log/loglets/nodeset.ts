import { sha256 } from '../../core/canonical.ts';
import { grouped, interleaved } from '../../core/compare.ts';
import {
  type Durability,
  describeRule,
  durabilityProblems,
  ensembleOf,
  isAdmissible,
  type NodesetMember,
  type SuccessorRule,
  sameDurability,
  zoneOf,
} from '../../core/durability.ts';
import type { LogId, ServerId } from '../../core/ids.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import { isEnsemble } from '../../core/native/logletKinds.ts';
import type { ServerStatus } from '../../core/native/logletState.ts';

/** A server that is reachable, admitted and not retired. */
export type Candidate = Pick<
  ServerStatus,
  'serverId' | 'storeId' | 'location' | 'incarnation' | 'room' | 'kind'
>;

export interface NodesetOptions {
  readonly candidates: readonly Candidate[];
  /** The successor rules of the predecessor. Absent for a log's first loglet. */
  readonly rules?: readonly SuccessorRule[];
  /**
   * The configured rules, for a log's first loglet. If they have a rule for the loglet's durability policy,
   * the nodeset must meet it.
   */
  readonly configuredRules?: readonly SuccessorRule[];
  /**
   * The desired policy. If the rules forbid it, the first policy that they allow is used instead, unless
   * `firm` is set.
   */
  readonly durability: Durability;
  readonly firm: boolean;
  readonly size: number;
  readonly servers?: readonly ServerId[];
  /** The result of `rotationOffset`. It selects among equally suitable servers. */
  readonly turn: number;
  /** Only for a striped loglet. */
  readonly striping?: Striping;
}

export interface Striping {
  readonly stripes: number;
  /** Whether each stripe has its own nodeset. Otherwise all stripes share one. */
  readonly separate: boolean;
}

/**
 * Returns an offset that differs between logs and increases with each loglet. This spreads the loglets, so
 * that the failure of one server does not stop all logs.
 */
export function rotationOffset(logId: LogId, index: number): number {
  const place = /^\d{1,9}$/.test(logId) ? Number(logId) - 1 : Number.parseInt(sha256(logId).slice(0, 8), 16);
  return Math.max(0, place) + index;
}

export interface ChosenNodeset {
  readonly choice: 'nodeset';
  readonly nodeset: readonly NodesetMember[];
  readonly durability: Durability;
  readonly sequencer: Descriptor['sequencer'];
}

export type NodesetChoice = ChosenNodeset | { readonly choice: 'none'; readonly problems: readonly string[] };

export function noNodeset(...problems: string[]): NodesetChoice {
  return { choice: 'none', problems };
}

/**
 * Chooses a nodeset of live servers that satisfies the predecessor's rules and is spread over zones. It
 * avoids full disks if the rules allow that, and nearly full disks if that does not shrink the nodeset. This
 * function is pure.
 */
export function chooseNodeset(options: NodesetOptions): NodesetChoice {
  const choice = chooseFrom(options, () => true);
  const withoutFull = chooseFrom(options, ({ room }) => room !== 'none');
  const roomy = chooseFrom(options, ({ room }) => room === undefined);
  if (roomy.choice === 'nodeset' && sizeOf(roomy) >= sizeOf(withoutFull)) return roomy;
  return withoutFull.choice === 'nodeset' ? withoutFull : choice;
}

function sizeOf(choice: NodesetChoice): number {
  return choice.choice === 'nodeset' ? choice.nodeset.length : 0;
}

function chooseFrom(all: NodesetOptions, mayServe: (candidate: Candidate) => boolean): NodesetChoice {
  const options = {
    ...all,
    candidates: all.candidates.filter((one) => !isEnsemble(one) && mayServe(one)),
  };
  const problems: string[] = [];
  for (const attempt of listAttempts(options)) {
    const { durability } = attempt;
    const members = pickMembers(options, attempt);
    const wrong = findProblems(options, attempt, members);
    const sequencer = byId(members)[options.turn % Math.max(1, members.length)];
    if (wrong.length === 0 && sequencer !== undefined) {
      const { serverId, incarnation } = sequencer;
      return {
        choice: 'nodeset',
        nodeset: members.map(toMember),
        durability,
        sequencer: { serverId, incarnation },
      };
    }
    problems.push(...wrong);
  }
  if (problems.length === 0) problems.push(NOT_ALLOWED);
  return noNodeset(...new Set(problems));
}

const NOT_ALLOWED =
  'The last loglet does not allow a successor with that durability: ' +
  'changing the policy takes two reconfigurations.';

/** A policy to try, and the rule that allows it. */
interface Attempt {
  readonly durability: Durability;
  readonly rule?: SuccessorRule;
}

function listAttempts(options: NodesetOptions): Attempt[] {
  const { rules, configuredRules = [], durability, firm, candidates } = options;
  if (rules === undefined) {
    const own = configuredRules.filter((rule) => sameDurability(rule.durability, durability));
    return own.length === 0 ? [{ durability }] : own.map((rule) => ({ durability, rule }));
  }
  // A rule for an ensemble cannot be met by LogServers, and listing that as a problem would only confuse.
  const isForEnsemble = (rule: SuccessorRule) =>
    rules.length > 1 &&
    ensembleOf(rule) !== undefined &&
    !candidates.some(({ serverId }) => serverId === ensembleOf(rule));
  const allowed = rules
    .filter((rule) => !isForEnsemble(rule))
    .map((rule) => ({ durability: rule.durability, rule }));
  const wanted = allowed.filter((one) => sameDurability(one.durability, durability));
  return firm ? wanted : [...wanted, ...allowed.filter((one) => !wanted.includes(one))];
}

function findProblems(options: NodesetOptions, attempt: Attempt, members: readonly Candidate[]): string[] {
  const missing = (options.servers ?? []).filter((id) => !members.some((member) => member.serverId === id));
  if (missing.length > 0) return [`${missing.join(', ')} cannot be used: unreachable or out of service.`];
  const { durability, rule } = attempt;
  const problems = durabilityProblems(durability, members);
  if (problems.length > 0 || rule === undefined) return problems;
  if (isAdmissible([rule], { durability, nodeset: members.map(toMember) })) return [];
  const source = options.rules === undefined ? 'The configuration requires' : 'The last loglet allows';
  return [`${source} ${describeRule(rule)}, but the number of usable servers is ${members.length}.`];
}

function pickMembers(options: NodesetOptions, attempt: Attempt): readonly Candidate[] {
  const { servers, candidates } = options;
  if (servers !== undefined) return candidates.filter((one) => servers.includes(one.serverId));
  const { durability } = attempt;
  const named = durability.kind === 'any-of' ? new Set(durability.quorums.flat()) : new Set<ServerId>();
  const first = candidates.filter((one) => named.has(one.serverId));
  const others = overZones(
    candidates.filter((one) => !named.has(one.serverId)),
    options.turn,
  );
  const zones = new Set(first.map((one) => zoneOf(one.location)));
  const isNew = (one: Candidate) => !zones.has(zoneOf(one.location));
  const all = [...first, ...others.filter(isNew), ...others.filter((one) => !isNew(one))];
  // If the servers that the policy names span fewer zones than the rule requires, add servers from other
  // zones.
  const lacking = Math.max(0, (attempt.rule?.minZones ?? 0) - zones.size);
  const needed = first.length === 0 ? 0 : first.length + lacking;
  return all.slice(0, Math.max(needed, sizeFor(options, attempt)));
}

/** Returns the requested size, or the minimum that the policy and its rule need if that is larger. */
function sizeFor({ size }: NodesetOptions, { durability, rule }: Attempt): number {
  const copies = durability.kind === 'count' || durability.kind === 'spread' ? durability.copies : 1;
  return Math.max(1, size, copies, rule?.minNodesetSize ?? 1, rule?.minZones ?? 1);
}

/**
 * Orders the candidates round-robin across zones. Both the zones and the servers within each zone are rotated
 * by `turn`.
 */
function overZones(candidates: readonly Candidate[], turn: number): Candidate[] {
  const zones = grouped(byId(candidates), (one) => zoneOf(one.location));
  const names = rotated([...zones.keys()].sort(), turn);
  return interleaved(names.map((name) => rotated(zones.get(name) ?? [], turn)));
}

function byId(candidates: readonly Candidate[]): Candidate[] {
  return [...candidates].sort((a, b) => (a.serverId < b.serverId ? -1 : 1));
}

function rotated<T>(all: readonly T[], turn: number): T[] {
  const shift = all.length === 0 ? 0 : turn % all.length;
  return [...all.slice(shift), ...all.slice(0, shift)];
}

function toMember({ serverId, storeId, location }: Candidate): NodesetMember {
  return { serverId, storeId, location };
}
