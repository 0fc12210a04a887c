import { z } from 'zod';
import type { Frozen } from '../core/codec/common.ts';
import { RISK_KINDS } from '../core/consent.ts';

/**
 * The playbook format, version 1: one YAML file for one kind of disaster. It is documented in
 * docs/reference/playbooks.md. Unknown keys are rejected, so that a misspelt `needs` cannot silently remove a step's
 * precondition.
 */
const slug = z
  .string()
  .max(64)
  .regex(/^[a-z][a-z0-9]*(-[a-z0-9]+)*$/, 'lowercase letters, digits and dashes, starting with a letter');
const line = z.string().trim().min(1).max(200);
/** Line breaks in the file are ignored, except that an empty line begins a new paragraph. */
const prose = z
  .string()
  .trim()
  .min(1)
  .max(2_000)
  .transform((text) =>
    text
      .split(/\n\s*\n/)
      .map((part) => part.replace(/\s+/g, ' '))
      .join('\n\n'),
  );
/** Text whose line breaks are kept, because it mixes commands with prose. */
const lines = z.string().trim().min(1).max(2_000);
/** `x` is short for `[x]`. */
const oneOrMore = <T extends z.ZodType>(one: T) =>
  z.preprocess((given) => (Array.isArray(given) ? given : [given]), z.array(one).min(1));
/** `waiting` means a Restate node that answers but has not joined. */
const serverState = z.enum(['ok', 'unreachable', 'stale', 'foreign', 'unadmitted', 'retired', 'waiting']);
const findingCode = z.string().regex(/^[A-Z][A-Z_]+$/, 'the code of a finding, such as METASTORE_LOST');

const atomsSchema = z.strictObject({
  /** `assess` reports one of these findings. Within `each`, the finding must concern that log or server. */
  finding: oneOrMore(findingCode).optional(),
  /** Whether the repository holds a snapshot of any log of this cluster. */
  backup: z.enum(['some', 'none']).optional(),
  metaStore: oneOrMore(z.enum(['ok', 'degraded', 'lost'])).optional(),
  metaStoreKind: oneOrMore(z.enum(['file', 'etcd', 'zookeeper', 'restate'])).optional(),
  /** A voting member of the MetaStore does not serve. */
  memberDown: z.boolean().optional(),
  /** Whether any member of the MetaStore answers, even without a majority. */
  memberAnswers: z.boolean().optional(),
  /** A member that does not answer has no data on its host, or all such members have data. */
  downMembers: z.enum(['wiped', 'intact']).optional(),
  /** Whether the MetaStore holds the register of any log. */
  registers: z.enum(['some', 'none']).optional(),
  /** The weakest verdict, over all logs, that a rebuild would reach now. */
  rebuild: oneOrMore(z.enum(['proven', 'unproven', 'contradiction'])).optional(),
  /** Whether the cluster has any logs. */
  logs: z.enum(['some', 'none']).optional(),
  /** Whether all logs accept appends. */
  writable: z.boolean().optional(),
  /** Whether all servers of some zone are unreachable while other servers are reachable. */
  zoneLost: z.boolean().optional(),
  /** Whether half of the servers, or a whole zone, can be used only after new disks have been admitted. */
  needsNewDisks: z.boolean().optional(),
  /** Whether some log cannot be sealed and has no reachable member in its last loglet. */
  lastLogletSilent: z.boolean().optional(),
  /** Whether the repository holds entries of a log that has positions which no reachable server stores. */
  entriesBackedUp: z.boolean().optional(),
  /**
   * Whether every unreachable Restate node is marked as having lost its data, and no directory is known to hold the
   * log-store of one of them.
   */
  downNodesWiped: z.boolean().optional(),
  /** Whether a finding proposes `repair`. */
  repairable: z.boolean().optional(),
  /** Whether some node of a Restate cluster still has the registers in memory. */
  remembered: z.boolean().optional(),
  /** Whether an ensemble for ZooKeeper loglets is in service. */
  zookeeper: z.boolean().optional(),
  /** Whether the cluster needs no attention. */
  healthy: z.boolean().optional(),
  /** Every server that is named is in one of these states. */
  servers: z.strictObject({ ids: oneOrMore(z.string().min(1)), state: oneOrMore(serverState) }).optional(),
  /** None of these servers is in the last loglet of these logs, or of any log if `logs` is absent. */
  avoids: z
    .strictObject({
      servers: oneOrMore(z.string().min(1)),
      logs: oneOrMore(z.string().min(1)).optional(),
    })
    .optional(),
  /** Each of these logs accepts appends in a loglet of this kind. */
  appendsTo: z
    .strictObject({ kind: z.enum(['native', 'striped', 'zookeeper']), logs: oneOrMore(z.string().min(1)) })
    .optional(),
  /** An earlier answer was one of these. */
  answer: z.record(slug, oneOrMore(z.string())).optional(),
  /** This optional question was not skipped. */
  answered: slug.optional(),
  /** A file or directory of this machine exists. */
  file: z.string().min(1).optional(),
});

/** A condition on the cluster, the answers or local files. If it has several keys, all of them must hold. */
export type Condition = Frozen<z.infer<typeof atomsSchema>> & {
  readonly any?: readonly Condition[] | undefined;
  readonly not?: Condition | undefined;
};

const conditionSchema: z.ZodType<Condition> = z.lazy(() =>
  atomsSchema
    .extend({ any: z.array(conditionSchema).min(1).optional(), not: conditionSchema.optional() })
    .refine((condition) => Object.keys(condition).length > 0, 'at least one of its keys'),
);

/**
 * Repeats a step for each log or server that a finding or an answer names, or for all of them if neither is
 * given.
 */
const eachSchema = z.strictObject({
  of: z.enum(['log', 'server']),
  finding: oneOrMore(findingCode).optional(),
  answer: slug.optional(),
  /** The playbook may continue without the logs for which the command is refused. */
  partial: z.boolean().optional(),
});

const stepHead = {
  id: slug,
  /**
   * The phases of NIST SP 800-34: detect and contain the failure, restore the service, return to normal
   * operation.
   */
  phase: z.enum(['activation', 'recovery', 'reconstitution']),
  title: line,
  /** Why the step is needed now, and what it means for the data. */
  why: prose,
  /** The step is skipped if this condition does not hold. */
  when: conditionSchema.optional(),
};

const runStepSchema = z.strictObject({
  do: z.literal('run'),
  ...stepHead,
  /**
   * A command line without `vlog-dr`, and without `--apply` if it makes a plan:
   * `rebuild-metastore --from-loglets`.
   */
  command: line,
  each: eachSchema.optional(),
  /** The plan is only shown, and never applied. */
  review: z.literal(true).optional(),
  /** The precondition. If it does not hold but `verify` already does, there is nothing to do. */
  needs: conditionSchema.optional(),
  /** What each consent means in this disaster. A consent that is not listed gets its general explanation. */
  consents: z.partialRecord(z.enum(RISK_KINDS), prose).optional(),
  /** An earlier step whose confirmation also covers this one, if it was given. */
  confirmedWith: z.string().optional(),
  /** The postcondition, which is checked by a new assessment. */
  verify: conditionSchema.optional(),
  /** The exit codes that let the playbook continue. The default is 0 and 3. */
  exits: z.array(z.number().int().min(0).max(255)).min(1).optional(),
  /** The state of the data if this step fails. */
  ifItFails: prose,
  /** How to undo the step, or a statement that it cannot be undone. */
  undo: prose,
});

const manualStepSchema = z.strictObject({
  do: z.literal('manual'),
  ...stepHead,
  /** What the operator must do outside of this tool. */
  instruction: lines,
  /** The condition that proves that the step was done. */
  check: conditionSchema,
  ifItFails: prose,
  undo: prose,
});

const optionSchema = z.strictObject({
  id: slug,
  /** An earlier id of this option, which answers files may still use. */
  formerly: slug.optional(),
  title: line,
  /** The effect and the cost of choosing this option. */
  consequence: prose,
  /** Recommends this option if the condition holds. The first such option overrides `recommended`. */
  recommendedWhen: conditionSchema.optional(),
  /** Choosing this option ends the playbook. The text describes the resulting state. */
  stop: prose.optional(),
});

const decideStepSchema = z.strictObject({
  do: z.literal('decide'),
  ...stepHead,
  question: line,
  /** Prints the state of the MetaStore's members, or of the servers, above the question. */
  show: z.enum(['members', 'servers']).optional(),
  options: z.array(optionSchema).min(2).max(9),
  recommended: slug,
});

const askStepSchema = z.strictObject({
  do: z.literal('ask'),
  ...stepHead,
  question: line,
  /** `servers` and `sides` take several values. `sides` offers the sides of every forked log. */
  of: z.enum(['log', 'server', 'servers', 'members', 'sides', 'path', 'text', 'moment']),
  /** Enter skips the question, and so does a run that has neither a terminal nor an answer. */
  optional: z.literal(true).optional(),
  /**
   * Limits the choices to those that a finding concerns, or that are in a given state. By default, all are
   * offered.
   */
  from: z
    .strictObject({
      finding: oneOrMore(findingCode).optional(),
      state: oneOrMore(serverState).optional(),
    })
    .optional(),
});

export const playbookSchema = z.strictObject({
  schemaVersion: z.literal(1),
  id: slug,
  title: line,
  /** One sentence that describes what the operator observes. */
  symptom: prose,
  severity: z.enum(['critical', 'warning', 'planned']),
  /** The engines that the playbook supports. */
  drivers: z.array(z.enum(['native', 'restate'])).min(1),
  /** How many minutes it takes, including the time to read the output. */
  minutes: z.strictObject({ least: z.number().int().min(1), most: z.number().int().min(1) }),
  /** The playbook is refused if this condition does not hold. */
  appliesWhen: conditionSchema,
  /** What is lost, and what still works. */
  now: prose,
  doNot: z
    .array(z.strictObject({ command: line, because: prose }))
    .min(1)
    .max(9),
  steps: z
    .array(z.discriminatedUnion('do', [runStepSchema, manualStepSchema, decideStepSchema, askStepSchema]))
    .min(1)
    .max(64),
  /**
   * Follow-up tasks for the next days. A task with `when` is shown only if the condition holds at the end.
   */
  afterwards: z
    .array(z.union([prose, z.strictObject({ when: conditionSchema, text: prose })]))
    .max(9)
    .optional(),
});

export type Playbook = Frozen<z.infer<typeof playbookSchema>>;
export type Step = Playbook['steps'][number];
export type RunStep = Extract<Step, { do: 'run' }>;
export type ManualStep = Extract<Step, { do: 'manual' }>;
export type DecideStep = Extract<Step, { do: 'decide' }>;
export type AskStep = Extract<Step, { do: 'ask' }>;
export type Each = NonNullable<RunStep['each']>;
