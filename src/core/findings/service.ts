import { capital, inflect, listOf, logsText } from '../text.ts';
import type { AssessedLog, Assessment } from './assessment.ts';
import { NOT_EXAMINED } from './margin.ts';
import { needsNewStart } from './native/checks/clusterLost.ts';

/** Positions are reported only if the cluster has at most this many logs. */
const MOST_WITH_POSITIONS = 2;

/** The fields of an assessment that `describeService` reads. */
export type Served = Pick<Assessment, 'cluster' | 'verdict' | 'logs' | 'findings'>;

/**
 * Describes which positions can be read and written now, and by which clients. An assessment starts with this
 * text.
 */
export function describeService({ cluster, verdict, logs, findings }: Served): string {
  if (verdict === 'unreachable') return 'No server and no MetaStore is reachable.';
  const has = (wanted: string): boolean => findings.some(({ code }) => code === wanted);
  const isMoving = has('SWITCHOVER_UNFINISHED') || has('PROMOTION_UNFINISHED');
  if (has('STANDBY')) return isMoving ? 'The move to this standby is unfinished.' : 'This is a warm standby.';
  if (logs.length === 0 && (isMoving || has('CLUSTER_REPLACED'))) return 'This cluster takes no calls.';
  if (logs.length === 0 && has('RESTORE_UNFINISHED'))
    return 'The cluster is being restored, and no log is open yet.';
  if (cluster.engine !== 'restate' && findings.some(needsNewStart))
    return 'The backed-up logs are lost, and the servers hold only logs that were created afterwards.';
  if (logs.length === 0)
    return findings.some(({ code }) => code === 'METASTORE_ACCESS_FAILED')
      ? 'The logs could not be examined.'
      : 'No log is known.';
  // For Restate, only `verify` determines which records are readable, and clients do not use the logs
  // directly.
  if (cluster.engine === 'restate') return describeAppends(logs);
  const examined = logs.map((log) =>
    dependsOnUnasked(log, findings) ? { ...log, taking: NOT_EXAMINED } : log,
  );
  if (examined.some(({ taking }) => taking === NOT_EXAMINED)) return describeAppends(examined);
  const sentences =
    logs.length > MOST_WITH_POSITIONS ? ofMany(logs) : logs.map((log) => ofOne(log, findings));
  const isServed = logs.some((log) => log.writable || isReadable(log));
  const isRestoring = findings.some(
    ({ code, severity }) => code === 'RESTORE_UNFINISHED' && severity === 'critical',
  );
  return listOf(
    ...sentences,
    ...(isServed ? forWhom(logs, findings) : []),
    isRestoring && 'This summary covers only the logs that the restore has opened.',
  ).join(' ');
}

/** A LogServer that the configuration lacks was never asked, and may be running. */
function dependsOnUnasked({ taking, segments }: AssessedLog, findings: Served['findings']): boolean {
  const unasked = findings.flatMap(({ code, servers = [] }) => (code === 'CONFIG_OUTDATED' ? servers : []));
  return taking === 'nothing: members missing' && unasked.some((id) => segments.at(-1)?.nodeset.includes(id));
}

/** Running clients keep using the chain that they know, but a new client asks the MetaStore. */
function forWhom(logs: Served['logs'], findings: Served['findings']): string[] {
  const has = (...codes: readonly string[]) => findings.some(({ code }) => codes.includes(code));
  if (has('METASTORE_LOST', 'METASTORE_UNREACHABLE', 'REGISTER_UNREADABLE')) {
    const hidden = logs.filter(({ chainFrom }) => chainFrom === 'evidence').map(({ logId }) => logId);
    return hidden.length === 0 || hidden.length === logs.length
      ? ['Only running clients can use the logs, because new clients cannot find them.']
      : [`New clients cannot find ${logsText(hidden)}.`];
  }
  if (has('METASTORE_STALE'))
    return ['New clients receive an outdated chain, and may not see the newest entries.'];
  return [];
}

function ofOne(log: AssessedLog, findings: Served['findings']): string {
  const { logId, trimPoint, tail, writable, segments } = log;
  if (segments.length === 0) return `Log ${logId} is missing.`;
  const takes = `Log ${logId} takes ${writable ? 'appends' : 'no appends'}`;
  if (tail === null && segments.length > 1) return `${takes}, and its tail is unknown.`;
  if (!isReadable(log))
    return isWhole(log) ? `${takes}. It is empty.` : `${takes}, and none of its entries can be read.`;
  const gaps = segments.flatMap(({ missing }) => missing).length;
  const except = gaps === 0 ? '' : `, except for ${inflect(gaps, 'one gap', `${gaps} gaps`)}`;
  const isForked = findings.some((one) => one.code === 'FORK' && one.logId === logId);
  const where = isForked
    ? 'The other side of the fork has entries, too.'
    : 'Unreachable servers may hold more entries.';
  const isRolledBack = findings.some((one) => one.code === 'TAIL_WENT_BACK' && one.logId === logId);
  const more = isRolledBack ? ' Its later entries are missing.' : hasUnknownEnd(log) ? ` ${where}` : '';
  return (
    `${takes}, ${writable ? 'and' : 'but'} positions ${trimPoint} to ${tail} can ` +
    `be read${except}.${more}`
  );
}

function describeAppends(logs: readonly AssessedLog[]): string {
  const unknown = logs.filter(({ taking }) => taking === NOT_EXAMINED).map(({ logId }) => logId);
  if (unknown.length > 0) {
    const stopped = logs.filter(({ writable, taking }) => !writable && taking !== NOT_EXAMINED);
    const rest =
      stopped.length === 0 ? '' : ` Appends to ${logsText(stopped.map(({ logId }) => logId))} are stopped.`;
    return `Appends to ${logsText(unknown)} could not be examined.${rest}`;
  }
  const stuck = logs.filter((log) => !log.writable).map((log) => log.logId);
  const [all, none] =
    logs.length === 1
      ? [`Log ${logs[0]?.logId} takes appends.`, `Log ${logs[0]?.logId} takes no appends.`]
      : logs.length === 2
        ? ['Both logs take appends.', 'Neither log takes appends.']
        : [`All ${logs.length} logs take appends.`, `None of the ${logs.length} logs takes appends.`];
  if (stuck.length === 0) return all;
  if (stuck.length === logs.length) return none;
  const others = logs.length - stuck.length;
  return (
    `${capital(logsText(stuck))} ${inflect(stuck.length, 'takes', 'take')} no appends; ` +
    `the other ${inflect(others, 'one does', `${others} do`)}.`
  );
}

function ofMany(logs: readonly AssessedLog[]): string[] {
  const partial = logs.filter((log) => !isWhole(log)).map((log) => log.logId);
  const reads =
    partial.length === 0
      ? 'Everything can be read.'
      : `Parts of ${logsText(partial)} cannot be ` +
        `read${partial.length === logs.length ? '' : '; everything else can'}.`;
  return [describeAppends(logs), reads];
}

function isReadable({ trimPoint, tail }: AssessedLog): boolean {
  return tail !== null && tail > trimPoint;
}

/** Reports whether every acknowledged entry is reachable. */
export function isWhole(log: AssessedLog): boolean {
  const { segments } = log;
  return segments.length > 0 && segments.every(({ missing }) => missing.length === 0) && !hasUnknownEnd(log);
}

/**
 * Entries may exist only on unreachable servers, unless the sequencer reports that the log ends before them.
 */
function hasUnknownEnd({ loss, tail, tailKind }: AssessedLog): boolean {
  const end = tailKind === 'acknowledged' && tail !== null ? tail : undefined;
  return loss.possiblyLost.some(({ from }) => end === undefined || from < end);
}
