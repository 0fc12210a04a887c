import { z } from 'zod';
import type { Frozen } from '../core/codec/common.ts';
import { consentFlags } from '../core/commandLine.ts';
import { grouped } from '../core/compare.ts';
import type { Consents } from '../core/consent.ts';
import type { Interval } from '../core/ids.ts';
import { capital, folded, inflect, listOf, logsText, momentText, ranges } from '../core/text.ts';

const sentences = z.array(z.string());

/** Everything that a plan gives up, in full sentences. */
export const effectsSchema = z.object({
  /** The loss in the cluster's own logs, and whether it is proven. */
  logs: sentences,
  /** What other applications lose that use the same etcd or ZooKeeper. */
  applications: sentences.optional(),
  /** What changes for the systems that send events to the cluster. */
  outside: sentences.optional(),
  /** The copies and the protection that the cluster lacks afterwards. */
  protection: sentences.optional(),
  /** The weaknesses that end with a repair or with more servers, and that an assessment reports until then. */
  temporary: sentences.optional(),
});
export type Effects = Frozen<z.infer<typeof effectsSchema>>;

/** The facts that an operator needs in order to decide on a plan. */
export interface PlanSummary {
  readonly effects: Effects;
  /** The moment to which the plan takes the cluster back. */
  readonly restoredTo?: number;
  /**
   * Present if these lines, the effects and the plan's problems can replace the plan's text.
   */
  readonly brief?: Brief | undefined;
}

interface Brief {
  readonly situation: readonly string[];
  /** The assumptions that this situation calls into question. */
  readonly doubts: readonly string[];
  /** The problems of the plan that the situation does not state. The default is all of them. */
  readonly problems?: readonly string[];
}

const LABEL_WIDTH = 22;

/** The rows that end a plan, so that they are directly above the prompt. */
export function effectsText(effects: Effects): string[] {
  return labelEffects(effects).flatMap(([label, all]) => rowText(label, all));
}

export function labelEffects(effects: Effects): [label: string, sentences: readonly string[]][] {
  const { logs, applications = [], outside = [], protection = [], temporary = [] } = effects;
  const rows: [string, readonly string[]][] = [
    ['Your logs', logs],
    ['Other applications', applications],
    ['Outside systems', outside],
    ['Protection', [...temporary, ...protection]],
  ];
  return rows.filter(([, all]) => all.length > 0);
}

export const NOTHING_LOST = 'Nothing is lost. This is proven.';

/** The effects of several runs. What one run has lost stays lost, even if a later one loses nothing. */
export function combineEffects(all: readonly Effects[]): Effects {
  const gather = (kind: keyof Effects): string[] => [...new Set(all.flatMap((one) => one[kind] ?? []))];
  const logs = gather('logs');
  return {
    logs: logs.length > 1 ? logs.filter((one) => one !== NOTHING_LOST) : logs,
    applications: gather('applications'),
    outside: gather('outside'),
    protection: gather('protection'),
    temporary: gather('temporary'),
  };
}

function rowText(label: string, all: readonly string[]): string[] {
  return all.length === 0 ? [] : folded(all.join(' '), `  ${label}`.padEnd(LABEL_WIDTH));
}

export function listEffects(effects: Effects): string[] {
  return labelEffects(effects).flatMap(([, all]) => all);
}

/** For plans without effects, the consents are the only record of a loss. */
export function consentsText({ needs = [], given = [] }: Partial<Consents>): string[] {
  return rowText('You accept', consentFlags(needs.filter((need) => given.includes(need))));
}

interface JudgedLog {
  readonly logId: string;
  readonly verdict: string;
  readonly decision?: string;
  /** The end of the missing entries that the repository has. */
  readonly restorableTo?: bigint | undefined;
  readonly loss: { readonly lost: readonly Interval[]; readonly possiblyLost?: readonly Interval[] };
}

/** More items than this are only counted, so that the rows fit on a screen. */
const MOST_LISTED = 3;

/** A log that is left out stays as it is, so its verdict and its loss are not part of the decision. */
export function describeRebuiltLogs(logs: readonly JudgedLog[], mayLackLogs = false): string[] {
  const rebuilt = logs.filter(({ decision }) => decision !== 'left out');
  const leftOut = logs.filter(({ decision }) => decision === 'left out').map(({ logId }) => logId);
  const unproven = rebuilt.filter(({ verdict }) => verdict !== 'proven').map(({ logId }) => logId);
  const loss = describeLostPositions(rebuilt);
  const kept =
    mayLackLogs || leftOut.length > 0
      ? `Nothing is lost in ${logsText(rebuilt.map(({ logId }) => logId))}. This is proven.`
      : NOTHING_LOST;
  const outcome =
    unproven.length === 0
      ? [loss === undefined ? kept : `${loss} The rest is proven.`]
      : [loss ?? 'No loss is known.', describeUnproven(unproven, loss !== undefined)];
  return listOf(
    ...(rebuilt.length === 0 ? ['No log is rebuilt.'] : outcome),
    leftOut.length > 0 && `The plan leaves out ${logsText(leftOut)}.`,
  );
}

export function describeUnproven(logs: readonly string[], hasLoss: boolean): string {
  const which = logs.length > 0 ? ` for ${logsText(logs)}` : '';
  return `This is NOT PROVEN${which}, so ${hasLoss ? 'more' : 'entries'} may be lost.`;
}

export function describeLostPositions(
  logs: readonly Pick<JudgedLog, 'logId' | 'loss' | 'restorableTo'>[],
): string | undefined {
  // Logs that are known to lack entries come before those that only have an unknown end.
  const rank = ({ loss, restorableTo }: (typeof logs)[number]): number =>
    loss.lost.length > 0 || restorableTo !== undefined ? 0 : 1;
  const sorted = logs.toSorted((a, b) => rank(a) - rank(b));
  const losses = sorted.flatMap(({ logId, loss: { lost, possiblyLost = [] } }) =>
    listOf(
      lost.length > 0 && { logId, isCertain: true, positions: shortRanges(lost) },
      possiblyLost.length > 0 && { logId, isCertain: false, positions: shortRanges(possiblyLost) },
    ),
  );
  if (losses.length === 0) return undefined;
  const groups = [...grouped(losses, ({ isCertain, positions }) => `${isCertain} ${positions}`).values()];
  const nameLogs = (some: typeof losses): string => logsText(some.map(({ logId }) => logId));
  const others = groups.slice(MOST_LISTED).flat();
  const parts = listOf(
    ...groups.slice(0, MOST_LISTED).map((group) => {
      const [first] = group;
      const verb = first?.isCertain ? inflect(group.length, 'loses', 'lose') : 'may lose';
      return `${nameLogs(group)} ${verb} positions ${first?.positions}`;
    }),
    others.length > 0 && `${nameLogs(others)} may lose entries too`,
  );
  return `${capital(parts.join('; '))}.`;
}

export function describeRollback(at: number): string {
  return `The work after ${momentText(at)} is lost.`;
}

export function shortRanges(all: readonly Interval[]): string {
  return `${ranges(all.slice(0, MOST_LISTED))}${countRest(all)}`;
}

function countRest({ length }: readonly unknown[]): string {
  return length > MOST_LISTED ? `, and ${length - MOST_LISTED} more` : '';
}
