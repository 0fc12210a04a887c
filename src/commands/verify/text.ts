import { nextCommand } from '../../core/commandLine.ts';
import { groupByCause } from '../../core/findings/causes.ts';
import { isAccessCode } from '../../core/findings/finding.ts';
import { type Advice, capital, folded, intervals, listOf, logsText, plural } from '../../core/text.ts';
import type { Verification, VerifyProblem } from '../../core/verification.ts';
import { SEVERITY_WORD } from '../../plans/text.ts';

type ProblemLine = Pick<
  VerifyProblem,
  'weighs' | 'kind' | 'message' | 'next' | 'code' | 'severity' | 'positions'
>;

const MARK: Readonly<Record<VerifyProblem['weighs'], string>> = { loss: 'LOST', risk: 'WARN', note: 'INFO' };

/** The number of problems to print. A longer list of similar problems would not help the reader. */
const LISTED = 50;

/** Formats a summary of the data that was read, and the problems found. */
export function verifyText(result: Verification, isLed = false): string {
  const { released, accepted, completed = [], cluster } = result;
  // A playbook ends with an assessment, which reports these.
  const problems = result.problems.filter(
    ({ code }) => !isLed || (code !== 'SERVER_UNREACHABLE' && code !== 'LOSS_RECORDED'),
  );
  const all = [...groupFindings(problems), ...problems.filter(({ code }) => code === undefined)];
  const shown = all.slice(0, LISTED);
  return listOf(
    `${cluster.name}: ${headline(result)}`,
    ...(isLed ? [] : describeChecked(result)),
    ...shown.flatMap(problemText),
    all.length > shown.length && `  … and ${all.length - shown.length} more (--json lists all)`,
    ...completed.map((one) => `Log ${one.logId}: added ${intervals([one])} to the copy on ${one.server}.`),
    released.length > 0 &&
      `${capital(logsText(released))}: trimming and garbage collection are allowed again.`,
    ...accepted.map(
      ({ logId, positions }) =>
        `Log ${logId}: its chain now records the accepted loss of ${intervals(positions)}.`,
    ),
    '',
  ).join('\n');
}

function describeChecked({ cluster, checked }: Verification): string[] {
  const places = `${plural(checked.positions, 'position')} of ${plural(checked.segments, 'segment')} in ${plural(checked.logs, 'log')}`;
  // Restate's log-servers report only which records they hold. Restate's own checksums protect the contents.
  if (cluster.engine === 'restate') return [`Checked which reachable nodes hold each record: ${places}.`];
  return [
    `Read ${plural(checked.entries, 'entry')} (${sizeText(checked.bytes)}) of ${plural(checked.copies, 'copy')}: ${places}.`,
    `Compared: ${plural(checked.descriptors, 'descriptor')}, ${plural(checked.snapshots, 'snapshot')}.`,
  ];
}

/** Groups the findings by cause, with the same wording and severity as in `assess`. */
function groupFindings(problems: readonly VerifyProblem[]): ProblemLine[] {
  return (['loss', 'risk', 'note'] as const).flatMap((weighs) =>
    groupByCause(
      problems.flatMap(({ code, severity, ...one }) =>
        one.weighs === weighs && code !== undefined && severity !== undefined
          ? [{ ...one, code, severity, playbook: null }]
          : [],
      ),
    ).map((cause): ProblemLine => ({ ...cause, weighs, kind: 'finding' })),
  );
}

const HEADLINE: Readonly<Record<Verification['verdict'], string>> = {
  ok: 'OK, everything that was read is intact',
  risk: 'ATTENTION, no loss was found, but action is needed',
  loss: 'LOST, entries are missing or their copies conflict',
  unreachable: 'UNKNOWN, no server is reachable; nothing was read',
};

/** Whether the servers may have lost every copy, as they have after a total loss. */
function hasFoundNoCopy({ cluster, checked, problems }: Verification): boolean {
  return (
    cluster.engine !== 'restate' &&
    checked.copies === 0 &&
    problems.some(({ code }) => code === 'LOGLET_UNSEALABLE')
  );
}

function headline(result: Verification): string {
  const { verdict, checked, problems } = result;
  // We can claim that nothing is lost only if some log was checked.
  if (verdict === 'risk' && checked.logs === 0) return 'UNKNOWN, no log is known; nothing was read';
  if (verdict === 'risk' && hasFoundNoCopy(result))
    return 'UNKNOWN, no copy of any entry was found; nothing was read';
  if (verdict === 'ok' && problems.some(({ code }) => code === 'LOSS_RECORDED'))
    return 'OK, everything is intact except for the accepted losses';
  const codes = problems.map(({ code }) => code);
  if (verdict === 'risk' && codes.includes('SEGMENT_UNREADABLE'))
    return 'ATTENTION, some entries are on no reachable server';
  if (verdict === 'risk' && problems.some(({ kind }) => kind === 'unreachable'))
    return 'ATTENTION, some entries could not be read, so they are not verified';
  const isUnexamined = codes.some(isAccessCode);
  if (verdict === 'unreachable' && isUnexamined)
    return 'UNKNOWN, no server could be examined; nothing was read';
  if (verdict === 'risk' && (isUnexamined || problems.some(({ kind }) => kind === 'unreadable copy')))
    return `ATTENTION, no ${codes.includes('LOSS_RECORDED') ? 'new ' : ''}loss was found, but some copies could not be read`;
  if (verdict === 'risk' && codes.includes('LOSS_RECORDED'))
    return 'ATTENTION, nothing is lost except for the accepted losses, but action is needed';
  return HEADLINE[verdict];
}

function problemText({ weighs, severity, code, kind, message, positions }: ProblemLine): string[] {
  const name = code ?? kind.toUpperCase();
  const mark = severity === undefined ? MARK[weighs] : SEVERITY_WORD[severity];
  // A copy that is not closed puts no entry at risk, and its kind in capitals would look like an alarm.
  const isPlain = name === mark || kind === 'not closed';
  const text = isPlain ? message : `${name}: ${message}`;
  const where =
    positions === undefined || positions.length === 0
      ? ''
      : ` (positions ${intervals(positions.slice(0, 8))}${positions.length > 8 ? '; …' : ''})`;
  return folded(`${text}${where}`, `  ${mark} `);
}

function sizeText(bytes: number): string {
  if (bytes < 10_000) return `${bytes} B`;
  return bytes < 10_000_000 ? `${Math.round(bytes / 1_000)} kB` : `${Math.round(bytes / 1_000_000)} MB`;
}

export function nextAfterVerify(result: Verification): Advice {
  const { verdict, problems } = result;
  if (verdict === 'unreachable' || hasFoundNoCopy(result)) return nextCommand('assess');
  // Only `assess` checks whether the repository has the lost entries.
  if (problems.some(({ next }) => next?.args.includes('--accept-loss'))) return nextCommand('assess');
  // No command corrects a shift, and the remedies of its symptoms would discard a partition's state.
  if (problems.some(({ code }) => code === 'LSNS_SHIFTED')) return nextCommand('assess');
  const first = [...groupFindings(problems), ...problems].find((problem) => problem.next !== null);
  return first?.next ?? (verdict === 'ok' ? 'nothing to do.' : nextCommand('assess'));
}
