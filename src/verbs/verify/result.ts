import { z } from 'zod';
import { type Frozen, logIdSchema, positionSchema } from '../../core/codec/common.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { findingSchema, groupByCause, type WithCommand } from '../../core/findings/causes.ts';
import type { FindingCode } from '../../core/findings/finding.ts';
import { capital, logsText } from '../../core/logNames.ts';
import { type Advice, folded, listOf, plural } from '../../core/text.ts';
import { intervals, SEVERITY_WORD } from '../../plans/text.ts';
import type { ReportedFinding } from '../assess/result.ts';

const spans = z.array(z.object({ from: positionSchema, to: positionSchema }));

const problemSchema = z.object({
  /** `loss`: entries are gone, or one position holds two different entries. `risk`: nothing is lost yet. */
  weighs: z.enum(['loss', 'risk', 'note']),
  kind: z.enum([
    'lost',
    'unreachable',
    'different',
    'damaged',
    'unreadable copy',
    'not closed',
    'too few copies',
    'no tail',
    'no new segment',
    'old registers',
    'descriptor',
    'backup',
    'finding',
  ]),
  message: z.string(),
  /** The code of the finding, if the problem is a finding of `assess`. */
  code: z.string().exactOptional(),
  severity: findingSchema.shape.severity.exactOptional(),
  logId: logIdSchema.exactOptional(),
  logletId: z.string().exactOptional(),
  servers: z.array(z.string()).exactOptional(),
  positions: spans.exactOptional(),
  next: z.string().nullable(),
});

/** What `verify` found by reading everything back. */
export const verificationSchema = z.object({
  ok: z.boolean(),
  verdict: z.enum(['ok', 'risk', 'loss', 'unreachable']),
  cluster: z.object({ id: z.string(), name: z.string(), engine: z.enum(['native', 'restate']) }),
  checked: z.object({
    logs: z.number(),
    segments: z.number(),
    /** Copies of segments that were read from end to end. */
    copies: z.number(),
    /** The positions that were compared across all copies. */
    positions: z.number(),
    /**
     * The entries read from all copies. It is 0 for Restate, whose nodes are only asked which records they
     * hold.
     */
    entries: z.number(),
    bytes: z.number(),
    descriptors: z.number(),
    snapshots: z.number(),
  }),
  problems: z.array(problemSchema),
  /** The logs that a recovery had frozen, and that may now be trimmed and collected again. */
  released: z.array(logIdSchema),
  /** The losses that the operator accepted, as now recorded in the chains. */
  accepted: z.array(z.object({ logId: logIdSchema, positions: spans })),
  /** The short copies of last loglets that were completed, with the positions that were added. */
  completed: z
    .array(z.object({ logId: logIdSchema, server: z.string(), from: positionSchema, to: positionSchema }))
    .exactOptional(),
});

export type VerifyProblem = WithCommand<typeof problemSchema>;
export type Verification = Omit<Frozen<z.infer<typeof verificationSchema>>, 'problems'> & {
  readonly problems: readonly VerifyProblem[];
};

/**
 * The findings that concern the data, and their weights. The other findings concern the ability to append,
 * which `verify` does not check.
 */
const WEIGHS: Readonly<Partial<Record<FindingCode, VerifyProblem['weighs']>>> = {
  FORK: 'loss',
  CONTRADICTION: 'loss',
  SEGMENT_LOST: 'loss',
  TAIL_WENT_BACK: 'loss',
  BACKUP_DIFFERS: 'loss',
  POSITIONS_REUSED: 'loss',
  METASTORE_LOST: 'risk',
  METASTORE_STALE: 'risk',
  METASTORE_UNREACHABLE: 'risk',
  METASTORE_ACCESS_FAILED: 'risk',
  METASTORE_SPLIT: 'risk',
  ENSEMBLE_SPLIT: 'risk',
  REGISTER_UNREADABLE: 'risk',
  REGISTERS_DIFFER: 'risk',
  DESCRIPTORS_DIFFER: 'risk',
  RECORDS_DAMAGED: 'risk',
  STORAGE_DATA_LOSS: 'risk',
  LOGLET_UNSEALABLE: 'risk',
  SEGMENT_UNREADABLE: 'risk',
  SEGMENT_UNDER_REPLICATED: 'risk',
  COPY_SHORT: 'risk',
  LOGS_MAY_BE_MISSING: 'note',
  GIVEN_UP_SERVED: 'risk',
  SERVER_UNREACHABLE: 'risk',
  SERVER_WAITING: 'risk',
  SERVER_UNREACHABLE_FROM_HERE: 'risk',
  CREDENTIALS_REFUSED: 'risk',
  TLS_FAILED: 'risk',
  STORAGE_FAILED: 'risk',
  PARTITION_UNDER_REPLICATED: 'risk',
  PARTITION_SNAPSHOT_MISSING: 'risk',
  PARTITION_BROKEN: 'risk',
  PARTITION_UNUSABLE: 'risk',
  SEGMENTS_WITHHELD: 'risk',
  SERVICES_MISSING: 'risk',
  ARCHIVE_GAP: 'note',
  ARCHIVE_BEHIND: 'risk',
  LOG_ROLLED_BACK: 'note',
  ARCHIVE_DAMAGED: 'risk',
  ARCHIVE_WITHOUT_BASE: 'risk',
  SNAPSHOT_BROKEN: 'risk',
  UNSIGNED_OBJECTS: 'risk',
  REPOSITORY_UNREACHABLE: 'risk',
  BACKUP_MISSING: 'risk',
  BACKUP_BEHIND: 'risk',
  LOSS_RECORDED: 'note',
  RECOVERY_NOT_VERIFIED: 'note',
};

/** Converts the findings of `assess` that concern the data into problems. */
export function problemsIn(findings: readonly ReportedFinding[]): VerifyProblem[] {
  return findings.flatMap(({ severity, code, next, playbook: _, sides: __, ...about }) => {
    const weighs = WEIGHS[code as FindingCode];
    // An informational finding is not a data problem, unless it is a note, such as an accepted loss.
    if (weighs === undefined || (weighs !== 'note' && severity === 'info')) return [];
    // Do not recommend the command that has just run.
    const isRepeat = next?.verb === 'verify' && next.args.length === 0;
    return [{ ...about, weighs, kind: 'finding', code, severity, next: isRepeat ? null : next }];
  });
}

const WEIGHT: Readonly<Record<VerifyProblem['weighs'], number>> = { loss: 0, risk: 1, note: 2 };

export function heaviestFirst(problems: readonly VerifyProblem[]): VerifyProblem[] {
  return [...problems].sort((a, b) => WEIGHT[a.weighs] - WEIGHT[b.weighs]);
}

export function decideVerdict(problems: readonly VerifyProblem[]): Verification['verdict'] {
  if (problems.some((problem) => problem.weighs === 'loss')) return 'loss';
  return problems.some((problem) => problem.weighs === 'risk') ? 'risk' : 'ok';
}

type Problem = Verification['problems'][number];
type Shown = Pick<Problem, 'weighs' | 'kind' | 'message' | 'next' | 'code' | 'severity' | 'positions'>;

const MARK: Readonly<Record<Problem['weighs'], string>> = { loss: 'LOST', risk: 'WARN', note: 'INFO' };

/** The number of problems to print. A longer list of similar problems would not help the reader. */
const LISTED = 50;

/** Formats a summary of the data that was read, and the problems found. */
export function verifyText(result: Verification): string {
  const { problems, released, accepted, completed = [], cluster } = result;
  const all = [...found(problems), ...problems.filter(({ code }) => code === undefined)];
  const shown = all.slice(0, LISTED);
  return listOf(
    `${cluster.name}: ${headline(result)}`,
    ...describeChecked(result),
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
  const places = `${checked.positions} positions of ${checked.segments} segments in ${plural(checked.logs, 'log')}`;
  // Restate's log-servers report only which records they hold. Restate's own checksums protect the contents.
  if (cluster.engine === 'restate') return [`Checked for every record on every reachable node: ${places}.`];
  return [
    `Read ${checked.entries} entries (${sizeText(checked.bytes)}) of ${checked.copies} copies: ${places}.`,
    `Compared: ${checked.descriptors} descriptors, ${checked.snapshots} snapshots.`,
  ];
}

/** Groups the findings by cause, with the same wording and severity as in `assess`. */
function found(problems: readonly Problem[]): Shown[] {
  return (['loss', 'risk', 'note'] as const).flatMap((weighs) =>
    groupByCause(
      problems.flatMap(({ code, severity, ...one }) =>
        one.weighs === weighs && code !== undefined && severity !== undefined
          ? [{ ...one, code, severity, playbook: null }]
          : [],
      ),
    ).map((cause): Shown => ({ ...cause, weighs, kind: 'finding' })),
  );
}

const HEADLINE: Readonly<Record<Verification['verdict'], string>> = {
  ok: 'OK, everything that was read is intact',
  risk: 'ATTENTION, nothing is lost, but action is needed',
  loss: 'LOST, entries are missing or their copies conflict',
  unreachable: 'UNKNOWN, no server is reachable; nothing was read',
};

function headline({ verdict, checked, problems }: Verification): string {
  // We can claim that nothing is lost only if some log was checked.
  if (verdict === 'risk' && checked.logs === 0) return 'UNKNOWN, no log is known; nothing was read';
  if (verdict === 'ok' && problems.some(({ code }) => code === 'LOSS_RECORDED'))
    return 'OK, everything is intact except for the accepted losses';
  return HEADLINE[verdict];
}

function problemText({ weighs, severity, code, kind, message, positions }: Shown): string[] {
  const name = code ?? kind.toUpperCase();
  const mark = severity === undefined ? MARK[weighs] : SEVERITY_WORD[severity];
  const text = name === mark ? message : `${name}: ${message}`;
  const where =
    positions === undefined || positions.length === 0
      ? ''
      : ` (${intervals(positions.slice(0, 8))}${positions.length > 8 ? '; …' : ''})`;
  return folded(`${text}${where}`, `  ${mark} `);
}

function sizeText(bytes: number): string {
  if (bytes < 10_000) return `${bytes} B`;
  return bytes < 10_000_000 ? `${Math.round(bytes / 1_000)} kB` : `${Math.round(bytes / 1_000_000)} MB`;
}

export function nextAfterVerify({ verdict, problems }: Verification): Advice {
  if (verdict === 'unreachable') return nextCommand('assess');
  const first = [...found(problems), ...problems].find((problem) => problem.next !== null);
  return first?.next ?? (verdict === 'ok' ? 'nothing to do.' : nextCommand('assess'));
}

export const ackedResultSchema = z.object({
  ok: z.boolean(),
  checked: z.number(),
  /** The number of positions below the trim point, which were deleted deliberately. */
  trimmed: z.number(),
  lost: z.array(
    z.object({
      logId: z.string(),
      position: positionSchema,
      /** The SHA-256 of the acknowledged payload. */
      expected: z.string(),
      problem: z.enum(['missing', 'different', 'unreadable']),
      detail: z.string(),
    }),
  ),
});
