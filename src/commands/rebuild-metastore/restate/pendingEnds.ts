import { omitUndefined } from '../../../core/compare.ts';
import { hasConsent, listSubjects } from '../../../core/consent.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { logletName } from '../../../core/restate/logs/loglets.ts';
import type { RestateLogPlan } from '../../../core/restate/rebuild/rebuildPlan.ts';
import type { RebuiltLog } from '../../../core/restate/rebuild/rebuiltLog.ts';
import { type SetEvidence, sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { RISK_OF_WRONG_END } from '../../../core/restate/rebuild/undecidedEnds.ts';
import { newestCopy, withholdsPartitions } from '../../../core/restate/sets.ts';
import { CHAINS, PARTITIONS } from '../../../core/restate/values.ts';
import { listOf, logsText } from '../../../core/text.ts';
import { encodeHandover, type Handover, requireValue } from '../../../engines/restate/format/placeholders.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import type { RegistersPlan } from './schema.ts';

/** The part of a plan that concerns ends whose evidence can be read only after the nodes have joined. */

/**
 * Lists the logs that the run plans again after the nodes have joined. That is possible only if it can keep the
 * partitions from starting, and a node that keeps running would pass its partition table on to the others.
 */
export function listPendingLogs(
  logs: readonly RebuiltLog[],
  nodes: RegistersPlan['nodes'],
  { evidence, store }: RestateObservation,
): RebuiltLog[] {
  const { observed, stored, sets, stated } = evidence;
  const isWaiting = observed.some(
    ({ address, ident }) =>
      stored.has(address) &&
      ident?.node === undefined &&
      !nodes.some((node) => sameAddress(node.address, address) && node.emptied),
  );
  const keepsRunning = observed.some(
    ({ address, ident }) =>
      ident?.node !== undefined && !nodes.some((node) => sameAddress(node.address, address) && node.setAside),
  );
  const isWithheld = withholdsPartitions(sets.find(({ source }) => source === 'store')?.table);
  const canWithhold = isWithheld || (store.state !== 'serves' && !keepsRunning);
  if (!isWaiting || !canWithhold || stated.lost !== undefined) return [];
  return logs.filter(hasOpenEnd);
}

function hasOpenEnd({ undecided, toCopy }: RebuiltLog | RestateLogPlan): boolean {
  return undecided !== undefined || toCopy !== undefined;
}

type EndsOfPlan = Pick<RegistersPlan, 'calculatedEnds' | 'logs' | 'needs'>;

/** Whether the run either proves this log, or stops before any partition starts. */
export function awaitsCheck({ calculatedEnds, needs }: EndsOfPlan, log: RestateLogPlan): boolean {
  const isAccepted = hasConsent(needs, 'accept-unproven', log.logId);
  return calculatedEnds !== undefined && hasOpenEnd(log) && !isAccepted;
}

export function hasRecordsToCopy({ logs }: Pick<RegistersPlan, 'logs'>): boolean {
  return logs.some(({ toCopy }) => toCopy !== undefined);
}

/** A rebuild that continues a stopped one finds the nodes joined, so it copies the records before it writes. */
export function copiesFirst(plan: Pick<RegistersPlan, 'calculatedEnds' | 'logs'>): boolean {
  return plan.calculatedEnds === undefined && hasRecordsToCopy(plan);
}

/** Waiting nodes accept no copies, and Restate seals the logs as soon as they join, unless the partitions are withheld. */
export function withoutLateCopy(log: RebuiltLog, pending: readonly RebuiltLog[]): RebuiltLog {
  const { toCopy: _, ...rest } = log;
  return pending.includes(log) || log.problems.every(({ isPending }) => !isPending) ? log : rest;
}

/** The nodes without whose records, or with whose disks, the plan cannot be proven, whatever the run finds. */
export function listDoubtedNodes({ logs, needs }: Pick<RegistersPlan, 'logs' | 'needs'>): string[] {
  const others = ['cluster', ...logs.map(({ logId }) => logId)];
  return [...listSubjects(needs, 'accept-unproven')].filter((subject) => !others.includes(subject));
}

/** Says what happens to the undecided ends of all logs, and what a consent to them means. */
export function describeEnds(plan: EndsOfPlan): string[] {
  const undecided = plan.logs.filter((log) => log.undecided !== undefined);
  const accepted = undecided.filter((log) => !awaitsCheck(plan, log));
  const copied = plan.logs.filter(({ toCopy }) => toCopy !== undefined);
  const name = (logs: readonly RestateLogPlan[]): string => logsText(logs.map(({ logId }) => logId));
  return listOf(
    plan.calculatedEnds !== undefined &&
      listOf(
        undecided.length > 0 &&
          `No register or backup states where all segments of ${name(undecided)} begin and end.`,
        copied.length > 0 && `The last records of ${name(copied)} are on too few nodes, and will be copied.`,
        'Records can be read only after the nodes have joined, so the result gives the final verdict.',
        accepted.length < undecided.length &&
          'If the records do not decide, the recovery stops before any partition starts.',
      ).join(' '),
    accepted.length > 0 &&
      `With \`--accept-unproven\`, the undecided ends of ${name(accepted)} are guessed. ` +
        `${RISK_OF_WRONG_END} A newer backup (\`--from-backup\`) or a restore avoids that.`,
  );
}

type Remembered = Omit<Handover, 'registers' | 'seenTails'>;

export function handOver(
  { unknowns, guessedFeatures, frozenElections }: Remembered,
  values: RegisterSet,
  { sets, seenTails: earlier = [] }: SetEvidence,
  logs: readonly RebuiltLog[],
): RegisterValue {
  const registers = new Map([[PARTITIONS, requireValue(values, PARTITIONS)]]);
  const chains = newestCopy(CHAINS, sets);
  if (chains !== undefined) registers.set(CHAINS, chains.value);
  const tails = logs.flatMap(({ toCopy }) =>
    toCopy ? { logletId: logletName(toCopy.logletId), tail: toCopy.to } : [],
  );
  return encodeHandover({
    registers,
    unknowns,
    seenTails: [...earlier, ...tails],
    ...omitUndefined({ guessedFeatures, frozenElections }),
  });
}

/** A plan that continues an unfinished rebuild inherits its guesses, and the elections that it has unfrozen. */
export function withHandedOver<Own extends Remembered>(own: Own, handover: Handover | undefined): Own {
  if (handover === undefined) return own;
  const { registers: _, seenTails: __, unknowns, ...steps } = handover;
  // The unfinished rebuild may itself have sealed the last loglets, which is no sign of other log-servers.
  const others = own.unknowns.filter(
    ({ code }) => code !== 'LOG_SERVERS' && unknowns.every((one) => one.code !== code),
  );
  return { ...steps, ...own, unknowns: [...unknowns, ...others] };
}
