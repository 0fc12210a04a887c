import { inflect, listed, listOf } from '../../text.ts';
import { logletName } from '../logs/loglets.ts';
import type { Problem } from '../values.ts';
import type { UndecidedEnds } from './rebuiltLog.ts';

/** The risk that the operator accepts by continuing with an end that is not proven. */
export const RISK_OF_WRONG_END =
  'If an end is wrong, every later record gets a wrong LSN. Calls may then run twice or never finish, ' +
  'a partition may stop, and nodes may crash at every start.';

const CAUSES: Readonly<Record<UndecidedEnds['cause'], string>> = {
  contradicted:
    'The LSNs that its records state do not fit the loglets that were found. ' +
    'A log-server may be missing, or an earlier recovery may have changed the chain.',
  unreachable: 'The unreachable nodes could hold further records.',
  unread: 'The records that may show it could not be read.',
  'unknown start':
    'The cluster may have been restored, and its logs would then not begin at LSN 1. ' +
    'If the start is too low, Restate permanently rejects the state of the partition.',
  'only the sum': 'A later record states its LSN, but that does not fix the length of each loglet before it.',
  'no later call': 'Only the records of a call state an LSN, and the partition has run no new call since.',
  'no decisions': 'Its records state no LSNs. They do so only if the cluster uses vqueues and takes calls.',
};

const MOST_NAMED = 4;

interface Reporting {
  readonly logId: number;
  /** The log-servers that answer, but return no records because they have not joined the cluster. */
  readonly waiting: readonly string[];
  readonly wouldSettle: NonNullable<Problem['wouldSettle']>;
}

export function reportUndecided(
  { cause, ends }: UndecidedEnds,
  { logId, waiting, wouldSettle }: Reporting,
): Problem {
  const named = ends.slice(0, MOST_NAMED).map(logletName);
  const all = listed(listOf(...named, ends.length > named.length && `${ends.length - named.length} more`));
  const subject =
    cause === 'unknown start' || ends.length === 0
      ? `where log ${logId} begins`
      : `where ${inflect(ends.length, 'loglet')} ${all} of log ${logId} ${inflect(ends.length, 'ends', 'end')}`;
  const isPending = waiting.length > 0 && cause !== 'unreachable';
  const unread =
    `The records may show it, but ${listed(waiting)} ` +
    `${inflect(waiting.length, 'returns', 'return')} them only after joining the cluster.`;
  return {
    weighs: 'unproven',
    logId,
    message: `No register or backup states ${subject}. ${isPending ? unread : CAUSES[cause]}`,
    ...(isPending && { isPending }),
    ...(wouldSettle.length > 0 && { wouldSettle }),
  };
}
