import { grouped } from '../../../core/compare.ts';
import { listOf, names } from '../../../core/text.ts';
import type { HostState, Placement, PlannedMember } from './schema.ts';

/** The parts of a plan's text that describe the remains of a MetaStore, on either engine. */

const STATES: Readonly<Record<PlannedMember['state'], string>> = {
  serves: 'serving',
  alone: 'running without a majority',
  silent: 'unreachable',
};

export function describeState({
  state,
  old,
  isDiverged,
}: Pick<PlannedMember, 'state' | 'old' | 'isDiverged'>): string {
  if (isDiverged) return 'running with other data than the majority';
  return old ? 'OLD, in another cluster' : STATES[state];
}

/** `Members: m1 running without a majority; m2, m3 unreachable` */
export function summarizeMembers(members: readonly PlannedMember[]): string[] {
  const groups = [...grouped(members, describeState)].map(
    ([state, own]) => `${names(own.map(({ name }) => name))} ${state}`,
  );
  return listOf(groups.length > 0 && `Members: ${groups.join('; ')}`);
}

const HOST_STATES: Readonly<Record<HostState, string>> = {
  gone: 'down',
  'not inspected': 'not inspected',
  empty: 'empty',
  'old data': 'with old data',
  'own cluster': 'in a separate cluster',
  learner: 'without a vote',
  voter: 'in the cluster',
};

/** `Hosts: m1 with old data; m2 empty; m3 down`. Members on this machine have no hosts to report. */
export function summarizeHosts({ hosts, hostStates = [] }: Partial<Placement> = {}): string[] {
  const groups = [...grouped(hostStates, ({ state }) => state)].map(
    ([state, own]) => `${names(own.map(({ name }) => name))} ${HOST_STATES[state]}`,
  );
  return listOf(hosts !== undefined && groups.length > 0 && `Hosts: ${groups.join('; ')}`);
}

interface Survivor {
  readonly name: string;
  readonly chosen: boolean;
  readonly problems: readonly string[];
}

/** Names the survivors, and keeps their problems, because an unusable one may hold newer data. */
export function summarizeSurvivors(survivors: readonly Survivor[]): string[] {
  const named = survivors.map(({ name, chosen }) => (chosen ? `${name} (chosen)` : name));
  return listOf(
    named.length > 0 && `Surviving data: ${names(named)}`,
    ...survivors.flatMap(({ name, problems }) => problems.map((problem) => `  ${name}: ${problem}`)),
  );
}
