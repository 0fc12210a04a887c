import type { LogId, ServerId } from '../../../src/core/ids.ts';
import { isServerListBroken, wordsOf } from './provenLoss.ts';

export const MISSING_LOG = '10 no log is missing without a warning';

interface PrintedPlan {
  readonly logs: readonly { readonly logId: LogId }[];
  readonly missingLogs?: readonly { readonly logId: LogId }[];
  readonly assumptions: readonly string[];
}

/** A loglet that holds acknowledged entries. */
interface Home {
  readonly logId: LogId;
  readonly nodeset: readonly { readonly serverId: ServerId }[];
}

export function isNamed({ logs, missingLogs = [] }: PrintedPlan, logId: LogId): boolean {
  return [...logs, ...missingLogs].some((log) => log.logId === logId);
}

/**
 * Whether the plan names the log, or says that a whole log may be missing on one of its servers. If the plan
 * knows none of those servers, its assumption about the list of servers is the warning.
 */
export function isWarnedOf(plan: PrintedPlan, { logId, nodeset }: Home): boolean {
  if (isNamed(plan, logId)) return true;
  return plan.assumptions.some((text) =>
    /whole log may be missing/.test(text)
      ? nodeset.some(({ serverId }) => wordsOf(text).has(serverId))
      : nodeset.every((member) => isServerListBroken(text, member)),
  );
}
