import { z } from 'zod';
import { incidentReportSchema } from '../commands/runs/incident.ts';
import type { Frozen } from '../core/codec/common.ts';
import { findingSchema, type ReportedFinding, type WithCommand } from '../core/findings/causes.ts';
import { runSummarySchema } from '../runs/journal.ts';
import { playbookSchema } from './format.ts';
import { playbookEventSchema } from './progress.ts';

/** The result of `guide` when it cannot prompt. */
export const guideSchema = z.object({
  cluster: z.object({ id: z.string(), name: z.string() }),
  verdict: z.enum(['ok', 'attention', 'unreachable']),
  /** What the operator must know first, in one sentence each. */
  situation: z.object({
    wrong: z.string(),
    /** What still works, and what does not. */
    works: z.string(),
    /** The tempting action that would make things worse; absent if there is none. */
    doNot: z.string().exactOptional(),
  }),
  /** The most urgent first. */
  proposals: z.array(
    z.object({
      playbook: z.string(),
      title: z.string(),
      severity: z.enum(['critical', 'warning', 'planned']),
      minutes: z.object({ least: z.number(), most: z.number() }),
      /** The findings that make it fit. */
      because: z.array(z.string()),
    }),
  ),
  /** The command that `assess` proposes; `null` when none helps. */
  next: z.string().nullable(),
  /** The drill for `vlog-dr drill run` that rehearses the worst case on a temporary cluster. */
  practice: z.string(),
  /** Runs of playbooks on this machine that were not finished. */
  open: z.array(z.object({ runId: z.string(), command: z.string(), startedAt: z.number() })),
});
export type Guidance = WithCommand<typeof guideSchema>;

const entry = z.object({
  id: z.string(),
  title: z.string(),
  severity: z.enum(['critical', 'warning', 'planned']),
  symptom: z.string(),
  drivers: z.array(z.string()),
  minutes: z.object({ least: z.number(), most: z.number() }),
  file: z.string(),
  /** Whether the playbook ships with the program. */
  shipped: z.boolean(),
});

export const playbookListSchema = z.object({ playbooks: z.array(entry) });

export const playbookShowSchema = z.object({
  playbook: playbookSchema,
  file: z.string(),
  shipped: z.boolean(),
});

export const playbookRunResultSchema = z.object({
  playbook: z.string(),
  /** `null` for a dry run, which is not journaled. */
  runId: z.string().nullable(),
  outcome: z.enum(['done', 'stopped by decision']),
  because: z.string().exactOptional(),
  steps: z.array(
    z.object({
      step: z.string(),
      title: z.string(),
      /**
       * `planned` means that a dry run described the step but did not run it. `incomplete` means that the
       * step's command could not do all of its work, and that the playbook continued.
       */
      outcome: z.enum(['done', 'planned', 'left out', 'already so', 'incomplete', 'not reached']),
      because: z.string().exactOptional(),
      /** The commands that the step ran, as typed after `vlog-dr`, and the runs that applied them. */
      commands: z.array(
        z.object({ command: z.array(z.string()), exit: z.number(), runId: z.string().exactOptional() }),
      ),
    }),
  ),
  answers: z.array(
    z.object({
      key: z.string(),
      value: z.union([z.string(), z.array(z.string())]),
      by: z.enum(['person', 'answers', 'flag', 'only choice']),
    }),
  ),
  /** The findings of the final assessment. */
  findings: z.array(findingSchema),
});
export type PlaybookRunResult = Omit<Frozen<z.infer<typeof playbookRunResultSchema>>, 'findings'> & {
  readonly findings: readonly ReportedFinding[];
};

export const playbookAnswersSchema = z.object({
  playbook: z.string(),
  answers: z.record(z.string(), z.union([z.string(), z.array(z.string())])),
});

export const playbookLintSchema = z.object({
  ok: z.boolean(),
  files: z.array(
    z.object({
      file: z.string(),
      id: z.string().nullable(),
      problems: z.array(z.object({ path: z.string(), expected: z.string(), received: z.string() })),
    }),
  ),
});

export type LintedFile = z.infer<typeof playbookLintSchema>['files'][number];

/** The journal of a run, event by event. */
export const playbookReportSchema = z.object({
  runId: z.string(),
  playbook: z.string(),
  state: runSummarySchema.shape.state,
  events: z.array(z.object({ at: z.number(), event: playbookEventSchema })),
  incident: incidentReportSchema,
});
