import { z } from 'zod';
import { type Advice, folded } from '../../cli/text.ts';
import { type Frozen, logIdSchema, positionSchema } from '../../core/codec/common.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { findingSchema, groupByCause, type WithCommand } from '../../core/findings/causes.ts';
import type { FindingCode } from '../../core/findings/finding.ts';
import { capital, logsText } from '../../core/logNames.ts';
import { intervals, listOf, SEVERITY_WORD } from '../../plans/text.ts';
import type { ReportedFinding } from '../assess/result.ts';

const problemSchema = z.object({
  /** `loss`: entries are gone, or two different ones stand at one position. `risk`: nothing is lost yet. */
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
  /** Of the finding, where it is one of `assess`. */
  code: z.string().exactOptional(),
  severity: findingSchema.shape.severity.exactOptional(),
  logId: logIdSchema.exactOptional(),
  logletId: z.string().exactOptional(),
  servers: z.array(z.string()).exactOptional(),
  positions: z.array(z.object({ from: positionSchema, to: positionSchema })).exactOptional(),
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
    /** Positions held against every copy. */
    positions: z.number(),
    /** Entries read, from all copies. Of Restate none: its nodes are asked which records they hold. */
    entries: z.number(),
    bytes: z.number(),
    descriptors: z.number(),
    snapshots: z.number(),
  }),
  problems: z.array(problemSchema),
  /** Logs that a recovery had frozen, and whose trim and collection are allowed again. */
  released: z.array(logIdSchema),
  /** What an operator goes on without from now on, as the chains say. */
  accepted: z.array(
    z.object({
      logId: logIdSchema,
      positions: z.array(z.object({ from: positionSchema, to: positionSchema })),
    }),
  ),
});

export type VerifyProblem = WithCommand<typeof problemSchema>;
export type Verification = Omit<Frozen<z.infer<typeof verificationSchema>>, 'problems'> & {
  readonly problems: readonly VerifyProblem[];
};

/** Findings about the data, and what they weigh here; the others are about taking appends, which verifying is not. */
const WEIGHS: Readonly<Partial<Record<FindingCode, VerifyProblem['weighs']>>> = {
  FORK: 'loss',
  CONTRADICTION: 'loss',
  SEGMENT_LOST: 'loss',
  METASTORE_LOST: 'risk',
  METASTORE_STALE: 'risk',
  METASTORE_UNREACHABLE: 'risk',
  METASTORE_ACCESS_FAILED: 'risk',
  METASTORE_SPLIT: 'risk',
  REGISTER_UNREADABLE: 'risk',
  REGISTERS_DIFFER: 'risk',
  DESCRIPTORS_DIFFER: 'risk',
  RECORDS_DAMAGED: 'risk',
  STORAGE_DATA_LOSS: 'risk',
  LOGLET_UNSEALABLE: 'risk',
  SEGMENT_UNREADABLE: 'risk',
  SEGMENT_UNDER_REPLICATED: 'risk',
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
  SNAPSHOT_BROKEN: 'risk',
  UNSIGNED_OBJECTS: 'risk',
  REPOSITORY_UNREACHABLE: 'risk',
  BACKUP_MISSING: 'risk',
  BACKUP_BEHIND: 'risk',
  LOSS_RECORDED: 'note',
  RECOVERY_NOT_VERIFIED: 'note',
};

/** What `assess` found, as far as it is about the data. */
export function problemsIn(findings: readonly ReportedFinding[]): VerifyProblem[] {
  return findings.flatMap(({ severity, code, next, playbook: _, sides: __, ...about }) => {
    const weighs = WEIGHS[code as FindingCode];
    // What is only worth knowing is no problem of the data, but for a loss that somebody accepted.
    if (weighs === undefined || (weighs !== 'note' && severity === 'info')) return [];
    // To verify is what was just done.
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

/** Many problems of one kind are one problem to a person. */
const LISTED = 50;

/** What was read back, and what is wrong with it. */
export function verifyText(result: Verification): string {
  const { checked, problems, released, accepted, cluster } = result;
  const all = [...found(problems), ...problems.filter(({ code }) => code === undefined)];
  const shown = all.slice(0, LISTED);
  return listOf(
    `${cluster.name}: ${headline(result)}`,
    ...(cluster.engine === 'restate' ? lookedFor(checked) : readText(checked)),
    ...shown.flatMap(problemText),
    all.length > shown.length && `  … and ${all.length - shown.length} more (--json lists all)`,
    released.length > 0 && `${capital(logsText(released))}: trim and collection are allowed again.`,
    ...accepted.map(
      ({ logId, positions }) =>
        `Log ${logId}: its chain says now that you go on without ${intervals(positions)}.`,
    ),
    '',
  ).join('\n');
}

function readText(checked: Verification['checked']): string[] {
  return [
    `Read ${checked.entries} entries (${sizeText(checked.bytes)}) of ${checked.copies} copies: ${placesText(checked)}.`,
    `Held against each other: ${checked.descriptors} descriptors, ${checked.snapshots} snapshots.`,
  ];
}

/** Restate's log-servers tell which records they hold; what is in them its own checksums guard. */
function lookedFor(checked: Verification['checked']): string[] {
  return [`Looked for every record on every node that answers: ${placesText(checked)}.`];
}

function placesText({ positions, segments, logs }: Verification['checked']): string {
  return `${positions} positions of ${segments} segments in ${logs} log${logs === 1 ? '' : 's'}`;
}

/** Findings by their cause, as `assess` tells them, and as heavy as there. */
function found(problems: readonly Problem[]): Shown[] {
  return (['loss', 'risk', 'note'] as const).flatMap((weighs) =>
    groupByCause(
      problems.flatMap(({ code, severity, ...one }) =>
        one.weighs === weighs && code !== undefined && severity !== undefined
          ? [{ ...one, code, severity, playbook: null }]
          : [],
      ),
    ).map(({ code, severity, message, next }) => ({
      weighs,
      kind: 'finding' as const,
      code,
      severity,
      message,
      next,
    })),
  );
}

const HEADLINE: Readonly<Record<Verification['verdict'], string>> = {
  ok: 'OK, everything that was read is whole',
  risk: 'ATTENTION, nothing is lost, and something is to be done',
  loss: 'LOST, entries are missing or stand against each other',
  unreachable: 'UNKNOWN, no server answers; nothing was read',
};

function headline({ verdict, checked, problems }: Verification): string {
  // That nothing is lost can be said of what was looked at only.
  if (verdict === 'risk' && checked.logs === 0) return 'UNKNOWN, no log is known; nothing was read';
  if (verdict === 'ok' && problems.some(({ code }) => code === 'LOSS_RECORDED'))
    return 'OK, everything is whole but for what was accepted as lost';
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
