import type { OptionName } from '../../cli/declarations.ts';
import type { Options } from '../../cli/options.ts';
import type { CommandPath } from '../../core/commandPaths.ts';

export const NATIVE_JOBS = ['native log', 'native point', 'native past'] as const;
/** The jobs that restore a whole Restate cluster. */
export const RESTATE_JOBS = ['volumes', 'repository'] as const;
const STATE_JOBS = ['objects', 'undo'] as const;
const PLANNED_JOBS = [...NATIVE_JOBS, ...RESTATE_JOBS, ...STATE_JOBS] as const;

export type JobKind = (typeof PLANNED_JOBS)[number] | 'subscriptions';

/** The options of `restore`, except for those that every command accepts. */
type RestoreOption = Exclude<OptionName<'restore'>, OptionName<CommandPath>>;

/** The jobs that read each option. A new option does not compile until it is listed here. */
const JOBS_BY_OPTION: Readonly<Record<RestoreOption, readonly JobKind[]>> = {
  to: ['native point', 'native past', ...RESTATE_JOBS, 'objects'],
  from: ['native point', 'native past', ...RESTATE_JOBS],
  as: ['native past'],
  asCopy: ['native point', 'repository'],
  appendFirst: ['native point'],
  abandon: ['native point'],
  nearestProven: ['repository', 'objects'],
  mapDeployment: ['repository'],
  mapKafka: ['repository'],
  lost: ['volumes'],
  resumeSubscriptions: ['subscriptions'],
  service: ['objects'],
  key: ['objects'],
  keysFrom: ['objects'],
  scope: ['objects'],
  handler: ['objects'],
  deployment: ['objects'],
  damagedUntil: ['objects'],
  undo: ['undo'],
  skipChanged: STATE_JOBS,
  showValues: STATE_JOBS,
  wait: STATE_JOBS,
  acceptLoss: [...NATIVE_JOBS, 'volumes', 'subscriptions'],
  acceptOverwrite: ['repository', ...STATE_JOBS],
  acceptRunning: ['repository'],
  acceptUnproven: ['repository'],
  producersStopped: RESTATE_JOBS,
  planOut: PLANNED_JOBS,
  apply: [...PLANNED_JOBS, 'subscriptions'],
};

/**
 * Lists the given options that none of `jobs` reads. With `among`, it lists only options that one of those jobs
 * reads. That leaves out the options of the other engine, of which the command line has already warned.
 */
export function listUnreadOptions(
  options: Options<'restore'>,
  jobs: readonly JobKind[],
  among?: readonly JobKind[],
): RestoreOption[] {
  const given = (Object.keys(JOBS_BY_OPTION) as RestoreOption[]).filter((name) => options.has(name));
  const unread = given.filter((name) => !isReadBy(name, jobs));
  return among === undefined ? unread : unread.filter((name) => isReadBy(name, among));
}

function isReadBy(name: RestoreOption, jobs: readonly JobKind[]): boolean {
  return JOBS_BY_OPTION[name].some((job) => jobs.includes(job));
}
