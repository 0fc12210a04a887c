import type { Durability, SuccessorRule } from '../../src/core/durability.ts';
import { serverId } from '../../src/core/ids.ts';
import type { SnapshotPolicy } from '../../src/core/native/chain.ts';
import { MOMENTS, type Moment } from './oracle/oracle.ts';
import { NO_FAULTS, PROFILES } from './profiles.ts';
import type { Weather } from './sim/network.ts';
import { Rng } from './sim/rng.ts';

/** The maximum number of faults of each kind in one run. */
export interface FaultBudget {
  readonly kills: number;
  /** Failures of several servers, or of a whole zone, at once. */
  readonly outages: number;
  readonly freezes: number;
  readonly cuts: number;
  readonly wipes: number;
  readonly rottenEntries: number;
  readonly rottenDescriptors: number;
  readonly clockJumps: number;
  readonly metaStoreOutages: number;
  readonly repositoryOutages: number;
  readonly clientKills: number;
}

export type Disaster = 'lost' | 'lost, old register restored' | 'alive, cut off from the operator' | 'none';

export interface Scenario {
  readonly profile: string;
  readonly servers: number;
  readonly zones: number;
  readonly logs: number;
  readonly nodesetSize: number;
  readonly policies: readonly Durability[];
  readonly rules: readonly SuccessorRule[];
  readonly snapshots: { readonly mode: SnapshotPolicy['mode'] };
  readonly weather: Weather;
  readonly diskMs: number;
  readonly crashAtCommit: number;
  readonly cutStreams: number;
  readonly appenders: number;
  readonly appends: number;
  readonly reconfigurers: number;
  readonly reconfigurations: number;
  readonly trims: number;
  readonly budget: FaultBudget;
  readonly disaster: Disaster;
  /**
   * The number of servers that do not respond to the recovery, because they are dead, are cut off or have a
   * new disk.
   */
  readonly silent: number;
  readonly wipedAtDisaster: number;
  readonly rottenRepository: boolean;
  readonly carelessRepository: boolean;
  readonly operators: number;
  /** How many times a recovery is killed, each time at a random call. */
  readonly recoveryKills: number;
  /** The killed run is resumed from its journal. Otherwise the command is run again from the start. */
  readonly resumes: boolean;
  /** Whether operators give the consent that a plan asks for. */
  readonly consents: boolean;
  /** Clients keep working while the recovery runs. */
  readonly busy: boolean;
  /** The chains that clients cached are used as additional evidence. */
  readonly caches: boolean;
  /** Unreachable servers come back while the recovery runs. */
  readonly returns: boolean;
  /**
   * The disaster strikes at the n-th moment of this kind. If unset, it strikes when the workload is done, or
   * at a random time.
   */
  readonly strike?: { readonly moment: Moment; readonly count: number };
  /**
   * Which servers are unreachable: any servers, the members of a log's last loglet, or all but one of those
   * members.
   */
  readonly silence: 'anybody' | 'last nodeset' | 'last nodeset but one';
  /** Disks that are replaced while the recovery runs or after it. */
  readonly lateWipes: number;
  /** All reconfigurers begin at the same moments. */
  readonly racing: boolean;
  readonly readers: number;
  /**
   * The disaster strikes at a step of a reconfiguration, and the servers that know of that step become
   * unreachable.
   */
  readonly worst: boolean;
  /**
   * The maximum time that the repository takes to process a client's call. A delayed call still takes effect.
   */
  readonly repositoryDelayMs: number;
  /**
   * The repository neither lists nor returns its newest documents. This fault is used only if the
   * repository's sole role is to provide evidence.
   */
  readonly staleRepository: boolean;
  /** Client messages that are in flight when the disaster strikes are lost. */
  readonly severed: boolean;
  /** Two operators begin at the same time, each with a separate MetaStore. */
  readonly twins: boolean;
  /**
   * The first disk that is replaced later is on the old side of the partition, where the old clients can
   * reach it.
   */
  readonly oldSideDisk: boolean;
  /** The number of rounds in which clients request the tail while others end the loglet. */
  readonly tailRounds: number;
  /** The number of attempts to create a restore point while clients read one log and append to another. */
  readonly restorePoints: number;
  /** The number of clients that continuously look for orphans while others create loglets. */
  readonly collectors: number;
  /**
   * The number of commands that an operator runs alongside the clients: reconfigure, seal, repair, retire,
   * fence or admit.
   */
  readonly chores: number;
  /** New clients work on the registers that were rebuilt. */
  readonly lifeAfter: boolean;
  /** The operator runs only what `assess` proposes, until nothing is proposed (`advice.ts`). */
  readonly advised: boolean;
  /** The repository is destroyed at the disaster; an empty one can be made at its address. */
  readonly repositoryGone: boolean;
  /**
   * Before the disaster, an old copy of the register is restored, and the log goes on from it
   * (`rollback.ts`).
   */
  readonly rollback: boolean;
  /**
   * The logs start with a striped loglet, and reconfigurers switch between the kinds and layouts at random.
   */
  readonly striped: boolean;
  /** The cluster has an ensemble for ZooKeeper loglets. */
  readonly ensemble: boolean;
  /**
   * The number of steps of a mixed history, which replaces the workload and the disaster
   * (`mixed/history.ts`).
   */
  readonly mixedSteps: number;
  /**
   * The number of steps of a history in which an operator edits the configuration. It replaces the workload
   * and the disaster (`edits/history.ts`).
   */
  readonly editedSteps: number;
  /** Each of those steps moves a member of the last loglet to another zone, and then fails the log over. */
  readonly relocations: boolean;
}

/**
 * Generates the scenario of a seed. `off` names the features to disable, which is how a failing run is
 * minimized.
 */
export function scenarioOf(
  profileName: string,
  seed: number,
  off: ReadonlySet<string> = new Set(),
): Scenario {
  const profile = PROFILES[profileName];
  if (profile === undefined) throw new Error(`no profile ${profileName}`);
  const rng = new Rng(seed, `scenario ${profileName}`);
  const servers = rng.between(...profile.servers);
  const zones = rng.between(1, Math.min(4, servers));
  const nodesetSize = rng.between(Math.min(2, servers), Math.min(servers, 5));
  const policies = [policyOf(rng, servers, zones, nodesetSize), policyOf(rng, servers, zones, nodesetSize)];
  const [fewest, most] = profile.segments;
  // The cost of a run is quadratic in the length of its chain, so only a few runs get the longest chains.
  const segments = rng.between(fewest, most > 50 && rng.chance(0.92) ? 24 : most);
  const budget = { ...NO_FAULTS, ...profile.budget };
  const drawn = Object.fromEntries(
    Object.entries(budget).map(([kind, most]) => {
      const count = rng.between(0, most);
      return [kind, off.has(kind) ? 0 : count];
    }),
  ) as unknown as FaultBudget;
  const disaster = rng.pick(profile.disasters);
  const rot = profile.repositoryRot === true && rng.chance(0.25);
  const careless = profile.repositoryRot === true && rng.chance(0.08);
  const scenario: Scenario = {
    profile: profileName,
    servers,
    zones,
    logs: rng.between(1, profile.logs),
    nodesetSize,
    policies: rng.chance(0.5) ? policies.slice(0, 1) : policies,
    rules: rulesOf(rng, policies, nodesetSize, zones),
    snapshots: { mode: rng.pick(profile.snapshots) },
    weather: profile.weather,
    diskMs: profile.changes?.diskMs ?? 1,
    crashAtCommit: profile.changes?.crashAtCommit ?? 0,
    cutStreams: profile.changes?.cutStreams ?? 0,
    appenders: rng.between(1, 3),
    appends: rng.between(...profile.appends),
    reconfigurers: rng.between(1, 3),
    reconfigurations: segments - 1,
    trims: rng.chance(0.4) ? rng.between(1, 2) : 0,
    budget: drawn,
    disaster,
    silent: rng.between(profile.changes?.worst ? 1 : 0, Math.min(servers - 1, 3)),
    wipedAtDisaster: rng.between(0, profile.wiped ?? 0),
    rottenRepository: rot,
    carelessRepository: careless,
    operators: rng.between(1, profile.operators ?? 1),
    recoveryKills: rng.between(0, profile.recoveryKills ?? 0),
    resumes: rng.chance(0.5),
    consents: rng.chance(0.4),
    busy: profile.changes?.busy === true && rng.chance(0.6),
    caches: rng.chance(0.3),
    returns: profile.changes?.returns === true && rng.chance(0.5),
    ...(disaster !== 'none' &&
      rng.chance(0.65) && { strike: strikeOf(rng, segments, profile.changes?.worst) }),
    silence: rng.pick(profile.changes?.worst ? CLOSE : ANY),
    worst: profile.changes?.worst ?? false,
    lateWipes: rng.between(0, profile.changes?.lateWipes ?? 0),
    racing: profile.changes?.racing ?? false,
    readers: profile.changes?.readers ?? 1,
    repositoryDelayMs: profile.repositoryRot === true && rng.chance(0.3) ? rng.between(50, 4_000) : 0,
    staleRepository: profile.repositoryRot === true && rng.chance(0.15),
    severed: rng.chance(0.3),
    twins: false,
    oldSideDisk: false,
    tailRounds: 0,
    restorePoints: 0,
    collectors: 0,
    lifeAfter: true,
    advised: false,
    repositoryGone: false,
    rollback: false,
    striped: false,
    ensemble: false,
    mixedSteps: 0,
    editedSteps: 0,
    relocations: false,
    chores: rng.between(0, profile.changes?.chores ?? 0),
  };
  return without({ ...scenario, ...profile.aim?.(scenario, rng) }, off);
}

const ANY = ['anybody', 'anybody', 'last nodeset', 'last nodeset but one'] as const;
const CLOSE = ['last nodeset', 'last nodeset but one'] as const;
const WORST: readonly Moment[] = ['provisioned', 'installed', 'activated', 'active', 'active', 'stored'];

/**
 * Picks the kind of moment at which the disaster strikes, and which occurrence of it. The count is limited to
 * the estimated number of occurrences in a run with this many segments, so the run usually reaches it.
 */
function strikeOf(rng: Rng, segments: number, worst = false): NonNullable<Scenario['strike']> {
  const moment = rng.pick(worst ? WORST : MOMENTS);
  const each = moment === 'installed' || moment === 'active' ? 1 : moment === 'stored' ? 8 : 3;
  return { moment, count: rng.between(1, Math.max(1, segments * each)) };
}

/** The features that can be disabled to minimize a failing run, in the order in which they are tried. */
export const LEAVABLE = [
  'lost',
  'twice',
  'late',
  'crashes',
  'streams',
  'trims',
  'clockJumps',
  'rottenEntries',
  'rottenDescriptors',
  'repositoryOutages',
  'metaStoreOutages',
  'clientKills',
  'wipes',
  'freezes',
  'cuts',
  'kills',
  'outages',
  'wiped',
  'silent',
  'operators',
  'recoveryKills',
  'busy',
  'returns',
  'caches',
  'consents',
  'logs',
  'appenders',
  'reconfigurers',
  'rot',
  'slowRepository',
  'chores',
] as const;

function without(scenario: Scenario, off: ReadonlySet<string>): Scenario {
  if (off.size === 0) return scenario;
  const { weather } = scenario;
  return {
    ...scenario,
    weather: {
      ...weather,
      ...(off.has('lost') && { lost: 0 }),
      ...(off.has('twice') && { twice: 0 }),
      ...(off.has('late') && { late: 0 }),
    },
    ...(off.has('crashes') && { crashAtCommit: 0 }),
    ...(off.has('streams') && { cutStreams: 0 }),
    ...(off.has('trims') && { trims: 0 }),
    ...(off.has('wiped') && { wipedAtDisaster: 0 }),
    ...(off.has('silent') && { silent: 0 }),
    ...(off.has('operators') && { operators: 1 }),
    ...(off.has('recoveryKills') && { recoveryKills: 0 }),
    ...(off.has('busy') && { busy: false }),
    ...(off.has('returns') && { returns: false }),
    ...(off.has('caches') && { caches: false }),
    ...(off.has('consents') && { consents: false }),
    ...(off.has('logs') && { logs: 1 }),
    ...(off.has('appenders') && { appenders: 1 }),
    ...(off.has('reconfigurers') && { reconfigurers: 1 }),
    ...(off.has('rot') && {
      rottenRepository: false,
      carelessRepository: false,
      staleRepository: false,
      repositoryGone: false,
    }),
    ...(off.has('slowRepository') && { repositoryDelayMs: 0 }),
    ...(off.has('chores') && { chores: 0 }),
  };
}

function policyOf(rng: Rng, servers: number, zones: number, nodesetSize: number): Durability {
  switch (rng.below(6)) {
    case 0:
    case 1:
      return { kind: 'all' };
    case 2:
      return { kind: 'majority' };
    case 3:
      return { kind: 'count', copies: rng.between(Math.min(2, nodesetSize), nodesetSize) };
    case 4:
      return { kind: 'spread', zones: Math.min(zones, nodesetSize, 2), copies: Math.min(2, nodesetSize) };
    default:
      return anyOf(rng, servers, nodesetSize);
  }
}

function anyOf(rng: Rng, servers: number, nodesetSize: number): Durability {
  const ids = rng.some(
    Array.from({ length: servers }, (_, index) => serverId(`s${index + 1}`)),
    nodesetSize,
  );
  const [first, ...others] = ids;
  if (first === undefined || others.length === 0) return { kind: 'all' };
  return { kind: 'any-of', quorums: others.map((other) => [first, other]) };
}

function rulesOf(
  rng: Rng,
  policies: readonly Durability[],
  nodesetSize: number,
  zones: number,
): SuccessorRule[] {
  const least = rng.between(1, nodesetSize);
  const minZones = rng.chance(0.3) ? rng.between(1, Math.min(zones, least)) : 0;
  return policies.map((durability) => ({ durability, minNodesetSize: least, minZones }));
}
