import { hasConsent } from '../../../core/consent.ts';
import type { Observation } from '../../../core/evidence.ts';
import type { ServerId } from '../../../core/ids.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import type { MissingLogs } from '../../../core/native/missingLogs.ts';
import type { Consent } from '../../../core/native/reconstruct/consent.ts';
import type { LogPlan } from '../../../core/native/reconstruct/rebuild.ts';
import type { Reconstruction } from '../../../core/native/reconstruct/reconstruct.ts';
import { joined } from '../../../core/native/reconstruct/segments.ts';
import { inflect, listed, listOf, plural, ranges } from '../../../core/text.ts';
import { unsignedAssumption } from '../../../plans/text.ts';

/** The plan of one log, and the parts of its reconstruction that no evidence can confirm. */
export interface AssumingLog extends Pick<Reconstruction, 'blindSpots' | 'reliesOnRepository'> {
  readonly plan: LogPlan;
  /** The recorded zones on which the verdict depends, such as `s2 (eu/b)`. */
  readonly assumedZones: readonly string[];
}

/** Returns the assumptions on which the plan's proofs depend. They are printed with the plan. */
export function assumptions(
  { observation, consent }: { observation: Observation; consent: Consent },
  all: readonly AssumingLog[],
  unseen: Places | undefined,
): string[] {
  const included = all.filter(({ plan }) => plan.decision !== 'left out');
  const logs = included.map(({ plan }) => plan);
  const named = observation.servers.map((server) => server.serverId).join(', ');
  const fenced = included.flatMap(({ plan, reliesOnRepository }) => (reliesOnRepository ? plan : []));
  return listOf(
    `This cluster never had a server other than ${named}. If it did, ` +
      'add that server to the configuration under its old name, and plan again.',
    'From now on, no new disk is admitted through the old MetaStore.',
    "No server's data was restored from an older copy.",
    unseen !== undefined && noUnlistedLog(unseen),
    ...noUnseenMove(all),
    ...noUnseenFork(all),
    ...noUnseenConsent(included),
    ...unread(observation),
    (observation.archives ?? []).some(({ spans }) => spans.length > 0) &&
      'The objects of the restored segments are intact. They were listed, but not read; `vlog-dr verify` reads them.',
    ...repositoryIsOurs(observation),
    ...repositoryIsCurrent(fenced, observation),
    logs.some((log) => hasConsent(log.needs, 'old-metastore-destroyed')) &&
      'The old MetaStore, and every client that could write to it, is destroyed or isolated.',
    consent.repositoryDestroyed &&
      logs.some((log) => log.repositoryMissing !== undefined) &&
      'The repository that these logs required is permanently lost, and no recovery will ever use it again.',
  );
}

type Places = Pick<MissingLogs, 'unheard' | 'newDisks'>;

/** A log is unknown if all of its loglets, and every record of its name, are out of reach. */
function noUnlistedLog(places: Places): string {
  return (
    'This cluster has no log that the plan does not list. Check that yourself: a whole log may be missing ' +
    `if it was stored only on ${describePlaces(places)}.`
  );
}

function noUnseenMove(logs: readonly AssumingLog[]): string[] {
  const zones = [...new Set(logs.flatMap(({ assumedZones }) => assumedZones))].sort();
  return listOf(
    zones.length > 0 &&
      'Until they failed, these servers were never in another zone than the one that their loglets record: ' +
        `${listed(zones)}.`,
  );
}

/**
 * Every proof assumes that the register was never rolled back. If it was, only the servers on the other side
 * of the fork can reveal that.
 */
function noUnseenFork(logs: readonly AssumingLog[]): string[] {
  const unforked = logs.filter(({ plan }) => plan.sides.length === 0);
  const places = describeBlindSpots(unforked);
  const none = unforked.length < logs.length ? 'No other log' : 'No log';
  const reasons = listOf(
    places !== '' && `The other side of such a fork could be on ${places}.`,
    unforked.some(({ blindSpots }) => blindSpots.isStartForgotten) &&
      'A fork in the trimmed part of a log would have left no record.',
  );
  return listOf(
    reasons.length > 0 &&
      `${none} was continued from a restored older register or from a second MetaStore. ${reasons.join(' ')}`,
  );
}

/**
 * An operator can end a loglet without a seal quorum, or without a proof that it is the last one. If the
 * servers that were given up return, and those that continued the log are gone, the loglet looks as if it had
 * never ended.
 */
function noUnseenConsent(logs: readonly AssumingLog[]): string[] {
  const places = describeBlindSpots(logs.filter(({ blindSpots }) => blindSpots.canHost));
  return listOf(
    places !== '' &&
      `No earlier --accept-loss or --accept-unproven moved a log to a loglet that is only on ${places}.`,
  );
}

/** Returns an empty string if every disk that could ever have held a loglet of these logs has answered. */
function describeBlindSpots(logs: readonly AssumingLog[]): string {
  const spots = logs.map(({ blindSpots }) => blindSpots);
  const distinct = (servers: readonly ServerId[]) => [...new Set(servers)].sort();
  const unheard = distinct(spots.flatMap((one) => one.unheard));
  const newDisks = distinct(spots.flatMap((one) => (one.canHost ? one.newDisks : [])));
  return describePlaces({ unheard, newDisks });
}

function describePlaces({ unheard, newDisks }: Places): string {
  return listOf(
    unheard.length > 0 && listed(unheard),
    newDisks.length > 0 && `any earlier disk of ${listed(newDisks)}`,
  ).join(', or on ');
}

/**
 * Anyone with write access to an unsigned repository can forge a snapshot. In a signed repository, the
 * snapshots of a client without a trusted key are ignored.
 */
function repositoryIsOurs({ chains, repository, rejected }: Observation): string[] {
  const isUsed = chains.some(({ source }) => source === 'snapshot');
  const [first] = rejected.filter(({ source }) => source === 'object');
  return listOf(
    ...unsignedAssumption({ isSigned: !isUsed || repository?.isSigned === true }),
    first !== undefined &&
      'Objects that no trusted key has signed were not written by a client of this cluster. ' +
        `\`vlog-dr keys list\` shows them; the first is ${first.name}.`,
  );
}

/** More logs than this are counted, not named. */
const LOGS_NAMED = 5;

/**
 * No probe can show that nothing was deleted from a repository, so the plan names the newest snapshots for
 * the operator to check.
 */
function repositoryIsCurrent(logs: readonly LogPlan[], { chains }: Observation): string[] {
  if (logs.length === 0) return [];
  const named = logs.slice(0, LOGS_NAMED).flatMap(({ logId }) => {
    const ofLog = chains.filter(({ source, chain }) => source === 'snapshot' && chain.logId === logId);
    const newest = ofLog.sort((a, b) => compareMoments(a.chain, b.chain)).at(-1);
    const written = newest?.takenAt === undefined ? '' : `, written ${formatMinute(newest.takenAt)}`;
    return newest === undefined ? [] : [`of log ${logId} is version ${newest.chain.version}${written}`];
  });
  const more = logs.length > LOGS_NAMED ? `; and ${plural(logs.length - LOGS_NAMED, 'more log')}` : '';
  return [
    'The repository is the one that was in use until the failure. It was never restored from ' +
      `an older copy, and nothing was deleted from it. Its newest snapshot ${named.join('; ')}` +
      `${more}. If a log was reconfigured after that, do not apply this plan.`,
  ];
}

function formatMinute(milliseconds: number): string {
  return `${new Date(milliseconds).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

/**
 * Reports that the repository is not used to prove the end of a log, because other evidence shows that it is
 * out of date.
 */
export function staleRepository({ logId, end }: Reconstruction): string[] {
  if (end?.staleRepository === undefined) return [];
  return [
    `the repository, to prove where log ${logId} ends: ${end.staleRepository}. ` +
      'It may be a restored older copy.',
  ];
}

/**
 * Reports the positions that no reachable server holds, and that count as trimmed only because a copy of the
 * chain says so.
 */
export function trustedTrim({ logId, segments, trim }: Reconstruction): string[] {
  const { confirmed, trimPoint, claimed, claimedBy, undoneFrom } = trim;
  if (undoneFrom !== undefined)
    return [
      `Log ${logId} was trimmed to ${claimed}, possibly after its last backup. ` +
        `The trim is undone from position ${undoneFrom} on, so that the backed-up entries can be restored.`,
    ];
  const below = trimPoint > confirmed ? [{ from: confirmed, to: trimPoint }] : [];
  const trimmed = joined([...below, ...segments.flatMap((segment) => segment.trimmed)]);
  if (claimedBy === undefined || trimmed.length === 0) return [];
  return [
    `Positions ${ranges(trimmed)} of log ${logId} were trimmed, not lost. ` +
      `The only evidence for that is ${claimedBy}, and no reachable server has them.`,
  ];
}

/**
 * A copy counts as intact until one of its checksums fails. The plan states this assumption unless every copy
 * was read for it.
 */
function unread({ servers }: Observation): string[] {
  let [copies, left] = [0, 0];
  for (const { answer } of servers)
    for (const { localTail, firstHeld, checkedTo } of answer.kind === 'answered' ? answer.loglets : []) {
      if (localTail <= firstHeld) continue;
      copies += 1;
      if (checkedTo === undefined) left += 1;
    }
  return listOf(
    left > 0 &&
      'Stored entries are intact unless a server has reported damage: ' +
        `${left} of ${plural(copies, 'copy')} ${inflect(left, 'was', 'were')} not read for this plan. Use \`--check-entries\` to read them.`,
  );
}
