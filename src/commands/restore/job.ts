import type { Options } from '../../cli/options.ts';
import { parseLogId, toFlag } from '../../cli/options.ts';
import { shellText } from '../../core/commandLine.ts';
import { usageError } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { parseTime } from '../../core/moment.ts';
import { describeRestoreAs } from '../../core/native/restorePoint.ts';
import { SECOND_MS, splitList } from '../../core/quantities.ts';
import { RESUME_FLAG } from '../../core/restate/application/subscriptions.ts';
import { ALL_OBJECTS } from '../../core/restate/objects/objectState.ts';
import { requireRestate } from '../../engines/clusters/connection.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { resolveRelativeTime } from '../../engines/native/restore/cuts.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { assertNotReplaced, findCurrent } from '../../engines/restate/moments/lineage/replacement.ts';
import { toAbsoluteTime } from '../../engines/restate/moments/relativeTime.ts';
import { withUnlistedClusters } from '../../engines/restate/moments/unlisted.ts';
import type { CopyRequest } from '../../engines/restate/restore/copyMapping.ts';
import { withoutPassword } from '../../engines/restate/restore/copySchema.ts';
import { prefersVolumes } from '../../engines/restate/restore/target.ts';
import type { App } from '../shared/app.ts';
import { type JobKind, listUnreadOptions, NATIVE_JOBS, RESTATE_JOBS } from './jobOptions.ts';

interface RestateJob {
  readonly connection: RestateConnection;
  /** The value of `--to`. A relative time was made absolute. */
  readonly wanted: string;
}

/** Restores a whole Restate cluster from the repository, onto empty nodes. */
export interface RepositoryJob extends RestateJob {
  readonly kind: 'repository';
  /** The fingerprint of the cluster whose history `--from` has chosen. */
  readonly from: string | undefined;
  /** Present with `--as-copy`. */
  readonly copy: CopyRequest | undefined;
}

/** Puts the state of a moment, or the state before a run, back into the running Restate cluster. */
export type StateJob = { readonly connection: RestateConnection; readonly waitMs: number } & (
  | { readonly kind: 'objects' }
  | { readonly kind: 'undo'; readonly runId: string }
);

type RestoreJob =
  | { readonly kind: 'native log'; readonly connection: Connection; readonly name: string }
  | { readonly kind: 'native point'; readonly connection: Connection; readonly wanted: string }
  | {
      readonly kind: 'native past';
      readonly connection: Connection;
      readonly wanted: string;
      readonly source: LogId;
      readonly logId: LogId;
    }
  | ({ readonly kind: 'volumes' } & RestateJob)
  | { readonly kind: 'subscriptions'; readonly connection: RestateConnection }
  | RepositoryJob
  | StateJob;

const WAIT_MS = 60 * SECOND_MS;

/**
 * Decides which job `restore` was asked to do, and rejects the options of the other jobs. Changes no cluster.
 */
export async function chooseJob(
  app: App,
  name: string | undefined,
  options: Options<'restore'>,
): Promise<RestoreJob> {
  if (options.flag('resumeSubscriptions')) return await chooseSubscriptionsJob(app, name, options);
  if (options.has('service', 'undo')) return await chooseStateJob(app, name, options);
  // Without this check, a forgotten `--service` would restore the whole cluster.
  options.refuse(listUnreadOptions(options, [...NATIVE_JOBS, ...RESTATE_JOBS]), 'needs --service');
  if (options.texts('acceptOverwrite').some((key) => key !== ALL_OBJECTS))
    options.refuse(['acceptOverwrite'], 'needs --service');
  const to = options.text('to');
  if (to === undefined && name === undefined)
    throw usageError('Specify a log, or pass --to POINT to restore a whole cluster.');

  const connection = await app.connectAny({
    create: name === undefined && !options.flag('asCopy'),
    isRestore: true,
  });
  if (connection.engine === 'native') return await chooseNativeJob(connection, name, options);
  if (to === undefined || name !== undefined)
    throw usageError(
      'A Restate cluster is restored as a whole: `vlog-dr restore --to latest`. ' +
        '`vlog-dr restore-point list` shows the points.',
    );
  const job = { connection: withUnlistedClusters(connection), wanted: await toAbsoluteTime(connection, to) };
  const copy = parseCopyRequest(options);
  if (await usesVolumes(job, options)) {
    // The volumes bring back the configured cluster itself, without the work of its replacement.
    await assertNotReplaced(job.connection, { onlyIfPromoted: job.wanted !== 'latest' });
    return { ...job, kind: 'volumes' };
  }
  if (options.list('acceptUnproven').some((value) => value !== 'cluster'))
    throw usageError('A cut is accepted as a whole: use `--accept-unproven cluster`.');
  const from = options.text('from');
  return { ...job, kind: 'repository', from: from === 'repository' ? undefined : from, copy };
}

async function chooseNativeJob(
  connection: Connection,
  name: string | undefined,
  options: Options<'restore'>,
): Promise<RestoreJob> {
  const refuseOthers = (job: JobKind, problem: string): void =>
    options.refuse(listUnreadOptions(options, [job], NATIVE_JOBS), problem);
  const to = options.text('to');
  if (to === undefined) {
    refuseOthers('native log', 'needs --to');
    return { kind: 'native log', connection, name: name ?? '' };
  }
  const wanted = await resolveRelativeTime(connection.cluster, to);
  if (name === undefined) {
    refuseOthers(
      'native point',
      'needs the log whose past is restored: `restore LOG --to TIME --as NEW_LOG`',
    );
    return { kind: 'native point', connection, wanted };
  }
  refuseOthers('native past', 'applies only to the restore of a whole cluster');
  const source = parseLogId(name);
  const as = options.text('as');
  if (as === undefined)
    throw usageError(`A running log cannot go back in time. ${describeRestoreAs(source, wanted)}`);
  return { kind: 'native past', connection, wanted, source, logId: parseLogId(as) };
}

async function chooseSubscriptionsJob(
  app: App,
  log: string | undefined,
  options: Options<'restore'>,
): Promise<RestoreJob> {
  if (log !== undefined) throw usageError(`${RESUME_FLAG} cannot be combined with a log.`);
  options.refuse(listUnreadOptions(options, ['subscriptions']), `cannot be combined with ${RESUME_FLAG}`);
  return { kind: 'subscriptions', connection: requireRestate(await app.connectAny(), RESUME_FLAG) };
}

async function chooseStateJob(
  app: App,
  log: string | undefined,
  options: Options<'restore'>,
): Promise<StateJob> {
  const runId = options.text('undo');
  const subject = runId === undefined ? '--service' : '--undo';
  if (log !== undefined) throw usageError(`${subject} cannot be combined with a log.`);
  const job = runId === undefined ? 'objects' : 'undo';
  options.refuse(listUnreadOptions(options, [job]), `cannot be combined with ${subject}`);
  // A deployment cannot have done damage before it was registered, so its id supplies the moment.
  if (job === 'objects' && options.texts('deployment').length === 0) options.required('to');
  const waitMs = options.duration('wait') ?? WAIT_MS;
  const connection = requireRestate(await app.connectAny(), subject);
  if (runId === undefined) await assertNotReplaced(connection);
  return runId === undefined
    ? { kind: 'objects', connection, waitMs }
    : { kind: 'undo', connection, waitMs, runId };
}

/** The options decide if they can, and otherwise the state of the nodes does. */
async function usesVolumes(
  { connection, wanted }: RestateJob,
  options: Options<'restore'>,
): Promise<boolean> {
  const from = options.text('from');
  if (from !== undefined && !/^(volumes|repository|\d+)$/.test(from))
    throw usageError(
      `--from takes \`repository\`, \`volumes\` or a fingerprint, not ${JSON.stringify(from)}.`,
    );
  const findUnread = (job: JobKind): string | undefined =>
    listUnreadOptions(options, [job], RESTATE_JOBS).map(toFlag)[0];
  const needsVolumes = from === 'volumes' ? '`--from volumes`' : findUnread('repository');
  const withTime = parseTime(wanted) === undefined ? undefined : '--to with a time';
  const needsRepository =
    from !== undefined && from !== 'volumes'
      ? `\`--from ${shellText([from])}\``
      : (findUnread('volumes') ?? withTime);
  if (needsVolumes !== undefined && needsRepository !== undefined)
    throw usageError(
      `${needsVolumes} applies only to restoring a point onto volume copies, and ` +
        `${needsRepository} only to a restore from the repository, which needs empty nodes.`,
    );
  if (needsVolumes !== undefined) return true;
  if (needsRepository !== undefined) return false;
  return await prefersVolumes(await findCurrent(connection), wanted);
}

/** Returns `undefined` without `--as-copy`. */
export function parseCopyRequest(options: Options<'restore'>): CopyRequest | undefined {
  const deployments = options.texts('mapDeployment').map((text) => parsePair('--map-deployment', text));
  const kafkaClusters = options
    .texts('mapKafka')
    .map((text) => parsePair('--map-kafka', splitList(text).join(',')));
  for (const [, to] of kafkaClusters)
    if (!to.split(',').every((broker) => /^(\w+:\/\/)?[\w.[\]:-]+:\d+$/.test(broker)))
      throw usageError('--map-kafka takes brokers of the form host:port, separated by commas.');
  if (options.flag('asCopy')) return { deployments, kafkaClusters };
  if (deployments.length + kafkaClusters.length === 0) return undefined;
  throw usageError('--map-deployment and --map-kafka apply only with --as-copy.');
}

function parsePair(flag: string, text: string): [from: string, to: string] {
  const [, from, to] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (from === undefined || to === undefined) throw usageError(`${flag} takes a value of the form OLD=NEW.`);
  if (withoutPassword(to) !== to) throw usageError(`The new address of ${flag} must not contain a password.`);
  return [from, to];
}
