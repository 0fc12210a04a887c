import { canHostSuccessor, ensembleOf, type Location, type SuccessorRule } from '../durability.ts';
import { PortError } from '../errors.ts';
import type { ServerId } from '../ids.ts';
import { inflect, listed } from '../text.ts';
import type { Chain, Segment } from './chain.ts';
import type { Descriptor } from './descriptor.ts';
import { isEnsemble, isHosted, type StoreKind } from './logletKinds.ts';

/** The location of every ensemble. An ensemble spreads its own members over zones, so it belongs to none. */
export const ENSEMBLE_LOCATION: Location = 'zookeeper';

/** One server of a ZooKeeper ensemble. `problem` is absent if it serves clients. */
export interface EnsembleMember {
  readonly address: string;
  readonly problem?: string;
  /**
   * `leader`, `follower`, `observer` or `standalone`. Absent if the server does not serve, or does not
   * disclose it.
   */
  readonly mode?: string;
}

/**
 * Explains why the members do not form one ensemble, or returns `undefined` if nothing shows that. A
 * standalone server is reported even while the others are down, because they will not have its writes when
 * they return.
 */
export function describeSplit(members: readonly EnsembleMember[]): string | undefined {
  const inMode = (wanted: string) => members.flatMap(({ address, mode }) => (mode === wanted ? address : []));
  const [standalone, leaders] = [inMode('standalone'), inMode('leader')];
  if (members.length > 1 && standalone.length > 0)
    return (
      `${listed(standalone)} ${inflect(standalone.length, 'runs', 'run')} standalone, ` +
      'without the other members'
    );
  return leaders.length > 1 ? `${listed(leaders)} each lead an ensemble of their own` : undefined;
}

/** A call was not sent, because the members of the ensemble do not share their data. */
export class EnsembleSplit extends PortError {
  constructor(reason: string, members: readonly EnsembleMember[]) {
    super('unavailable', {
      subject: 'zookeeper',
      message: `the ensemble is split: ${reason}`,
      // A deposed leader keeps its role for a few seconds, so two leaders may resolve themselves.
      isTransient: members.every(({ mode }) => mode !== 'standalone'),
      hint: 'Run `vlog-dr assess`, which says how to rejoin the members.',
    });
  }
}

/**
 * How many more members may fail before the ensemble has no quorum. It is negative if the quorum is already
 * lost.
 */
export function spareMembers(members: readonly EnsembleMember[]): number {
  const voters = members.filter(({ mode }) => mode !== 'observer');
  const serving = voters.filter(({ problem }) => problem === undefined).length;
  return serving - (Math.floor(voters.length / 2) + 1);
}

/**
 * Describes the members that do not serve clients or have no vote, and the margin that is left. Returns
 * `undefined` if there are none.
 */
export function describeDegraded(members: readonly EnsembleMember[]): string | undefined {
  const failed = members.flatMap(({ address, problem, mode }) => {
    const reason = problem ?? (mode === 'observer' ? 'an observer, which has no vote' : undefined);
    return reason === undefined ? [] : `${address}: ${reason}`;
  });
  if (failed.length === 0) return undefined;
  const spare = spareMembers(members);
  const margin = spare > 0 ? `${spare + 1} more members fail` : 'one more member fails';
  const work = members.some(({ mode }) => mode === 'observer') ? 'vote' : 'serve clients';
  return (
    `${members.length - failed.length} of ${members.length} members ${work} (${failed.join('; ')}), ` +
    `and it loses its quorum if ${margin}`
  );
}

/** Whether a loglet is known to be a ZooKeeper loglet. */
export function isOnEnsemble(loglet: {
  readonly descriptor?: Descriptor;
  readonly segment?: Segment;
}): boolean {
  return isHosted(loglet.descriptor ?? loglet.segment);
}

/** Returns the rules for a successor on LogServers. A log's only rule is always one of them. */
export function logServerRules(rules: readonly SuccessorRule[]): readonly SuccessorRule[] {
  const own = rules.filter((rule) => ensembleOf(rule) === undefined);
  return own.length > 0 ? own : rules.slice(0, 1);
}

interface Store {
  readonly serverId: ServerId;
  readonly location: Location;
  readonly kind?: StoreKind;
}

/**
 * Whether an ordinary reconfiguration could continue the log on these stores. It never moves a log to an
 * ensemble, so an ensemble counts only if the log is already on it. Proofs use `canHostSuccessor`, which
 * counts every possibility.
 */
export function canContinue(chain: Pick<Chain, 'segments' | 'nextRules'>, stores: readonly Store[]): boolean {
  const logServers = stores.filter((store) => !isEnsemble(store));
  if (canHostSuccessor(chain.nextRules, logServers)) return true;
  return isHosted(chain.segments.at(-1)) && allowsEnsemble(chain.nextRules, stores);
}

/** Whether the rules allow a successor on an ensemble that is among these stores. */
export function allowsEnsemble(rules: readonly SuccessorRule[], stores: readonly Store[]): boolean {
  const allowed = new Set(rules.map(ensembleOf));
  return stores.some((store) => isEnsemble(store) && allowed.has(store.serverId));
}
