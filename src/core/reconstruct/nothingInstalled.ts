import type { LogId } from '../ids.ts';
import { listed } from '../logNames.ts';
import type { Witnesses } from './candidates.ts';

/**
 * Describes a log without an installed loglet. A store records a log only after the log's activation, so a
 * record distinguishes a missing log from an interrupted creation.
 */
export function nothingInstalled(logId: LogId, { trims, servers }: Witnesses) {
  const problem = { kind: 'nothing installed', weighs: 'unproven' } as const;
  if (trims.length === 0)
    return { ...problem, message: `No loglet of log ${logId} is known to have been installed.` };
  const silent = servers.filter(({ answer }) => answer.kind === 'silent');
  return {
    ...problem,
    message:
      `The whole of log ${logId} is missing. It existed, according to ${listed(trims.map(({ by }) => by))}, ` +
      'but no reachable server holds any of its entries.',
    wouldSettle: silent.map(({ serverId }) => [serverId]),
  };
}
