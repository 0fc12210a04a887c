import { z } from 'zod';
import { type Frozen, logIdSchema, positionSchema } from './codec/common.ts';
import { findingSchema, type ReportedFinding, type WithCommand } from './findings/causes.ts';
import type { FindingCode } from './findings/finding.ts';
import { EXPLAINED } from './findings/finding.ts';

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

/** Converts the findings of `assess` that concern the data into problems. */
export function problemsIn(findings: readonly ReportedFinding[]): VerifyProblem[] {
  return findings.flatMap(({ severity, code, next, playbook: _, sides: __, ...about }) => {
    const weighs = EXPLAINED[code as FindingCode]?.weighs;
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

export function weighProblems(problems: readonly VerifyProblem[]): Verification['verdict'] {
  if (problems.some((problem) => problem.weighs === 'loss')) return 'loss';
  return problems.some((problem) => problem.weighs === 'risk') ? 'risk' : 'ok';
}
