import { z } from 'zod';
import { type Frozen, logIdSchema } from '../codec/common.ts';
import { commandOn, type NextCommand } from '../commandLine.ts';
import { grouped, omitUndefined } from '../compare.ts';
import { listed, logsText } from '../text.ts';
import { EXPLAINED, type Finding, type FindingCode, severityOf } from './finding.ts';

/** A finding about one log or server, in the form in which it is reported. */
export const findingSchema = z.object({
  severity: z.enum(['critical', 'warning', 'info']),
  /** A permanent code. All engines share the set of codes in `finding.ts`. */
  code: z.string(),
  message: z.string(),
  /** The matching playbook, or `null` if the next command is enough. */
  playbook: z.string().nullable(),
  next: z.string().nullable(),
  /** If the remedy has several commands: those that are not done yet, in order. `next` is the first. */
  steps: z.array(z.string()).exactOptional(),
  logId: logIdSchema.exactOptional(),
  /** Loglets and servers are named as their engine names them. Restate uses its own names. */
  logletId: z.string().exactOptional(),
  servers: z.array(z.string()).exactOptional(),
  /** The sides of a fork, as `rebuild-metastore --choose-side` takes them. */
  sides: z.array(z.string()).exactOptional(),
});
/**
 * In memory, `next` is a `NextCommand`. It is converted to the schema's string form when the document is
 * printed.
 */
export type WithCommand<Schema> = Omit<Frozen<z.infer<Schema>>, 'next'> & {
  readonly next: NextCommand | null;
};

export type ReportedFinding = WithCommand<typeof findingSchema>;
type GroupedFinding = Omit<ReportedFinding, 'logId' | 'logletId' | 'sides'> & { readonly logId?: string };

/**
 * One problem, with all the logs and servers that it affects. Sixty logs that lost the same server are one
 * entry.
 */
export const causeSchema = z.object({
  ...findingSchema.pick({ severity: true, code: true, message: true }).shape,
  logs: z.array(z.string()),
  servers: z.array(z.string()),
  playbook: z.string().nullable(),
  /** One command for all of these logs. */
  next: z.string().nullable(),
});
export type Cause = WithCommand<typeof causeSchema>;

/** Groups findings by cause and keeps their order, worst first. A single finding keeps its own message. */
export function groupByCause(findings: readonly GroupedFinding[]): Cause[] {
  const groups = grouped(findings, ({ severity, code }) => `${severity} ${code}`);
  return [...groups.values()].flatMap((group) => (group[0] ? toCause(group[0], group) : []));
}

function toCause(first: GroupedFinding, group: readonly GroupedFinding[]): Cause {
  const logs = distinct(group.map((one) => one.logId ?? ''));
  const servers = distinct(group.flatMap((one) => one.servers ?? [])).sort();
  const { many } = EXPLAINED[first.code as FindingCode];
  const isOfMany = logs.length > 1 || (logs.length === 0 && group.length > 1);
  const more =
    group.length > 1 ? ` \`vlog-dr assess --verbose\` shows ${group.length - 1} more of this kind.` : '';
  const message =
    isOfMany && many !== undefined
      ? many({ logs: logsText(logs), servers: listed(servers), first: first.message })
      : `${first.message}${more}`;
  const { severity, code, playbook } = first;
  return { severity, code, message, logs, servers, playbook, next: commandForAll(group) };
}

function distinct(names: readonly string[]): string[] {
  return [...new Set(names)].filter((name) => name !== '');
}

/**
 * Returns the verb of the next command if it is `reconfigure` or `seal` and its only argument is the
 * finding's log.
 */
export function verbFor({
  next,
  logId,
}: Pick<GroupedFinding, 'next' | 'logId'>): 'reconfigure' | 'seal' | undefined {
  if (next?.args.length !== 1 || next.args[0] !== logId) return undefined;
  return next.verb === 'reconfigure' || next.verb === 'seal' ? next.verb : undefined;
}

function commandForAll(group: readonly GroupedFinding[]): NextCommand | null {
  const first = group.find((one) => one.next !== null);
  const verb = first && verbFor(first);
  if (first === undefined || verb === undefined) return first?.next ?? null;
  const logs = group.flatMap((one) => (verbFor(one) === verb && one.logId !== undefined ? [one.logId] : []));
  return commandOn(verb, distinct(logs));
}

/** Returns the finding's own command, or else the catalogue's default command for the finding's code. */
export function commandFor(finding: Finding): NextCommand | null {
  if (finding.steps?.[0] !== undefined) return finding.steps[0];
  const next = finding.next === undefined ? EXPLAINED[finding.code].next : finding.next;
  return typeof next === 'function' ? next(finding) : (next ?? null);
}

export function playbookFor({ code, playbook }: Finding): string | null {
  return playbook === undefined ? (EXPLAINED[code].playbook ?? null) : playbook;
}

export function reportFinding(finding: Finding): ReportedFinding {
  const { code, message, logId, logletId, serverIds, sides } = finding;
  return {
    severity: severityOf(finding),
    code,
    message,
    playbook: playbookFor(finding),
    next: commandFor(finding),
    ...omitUndefined({ logId, logletId, servers: serverIds, sides, steps: finding.steps?.map(String) }),
  };
}
