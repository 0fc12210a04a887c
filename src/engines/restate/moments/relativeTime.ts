import { ignorePortError, refusal } from '../../../core/errors.ts';
import { parseMoment, resolveMoment } from '../../../core/moment.ts';
import type { Clock, Reporter } from '../../../system/ports.ts';
import type { RestateCluster } from '../cluster.ts';

interface Deps {
  readonly cluster: Pick<RestateCluster, 'observe' | 'readDate'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly reporter: Pick<Reporter, 'note'>;
}

/**
 * Replaces a relative time with an absolute one, and returns any other text unchanged. It counts back from
 * the median of the nodes' clocks, because the clock of this machine must not influence a restore.
 */
export async function toAbsoluteTime({ cluster, clock, reporter }: Deps, text: string): Promise<string> {
  const moment = parseMoment(text);
  if (moment === undefined || 'at' in moment) return text;
  const countFrom = (now: number) => new Date(resolveMoment(moment, now)).toISOString();
  const reachable = (await cluster.observe()).filter(({ answer }) => answer.kind === 'answered');
  const dates = await Promise.all(
    reachable.map(({ address }) => ignorePortError(() => cluster.readDate(address))),
  );
  const sorted = dates.filter((date) => date !== undefined).sort((a, b) => a - b);
  const now = sorted[Math.floor((sorted.length - 1) / 2)];
  if (now === undefined)
    throw refusal('E_USAGE', {
      message: `"${text}" is counted from the clocks of the nodes, but no node reports its time.`,
      hint:
        'Start a node, or give an absolute time. ' +
        `By the clock of this machine, it would be ${countFrom(clock.now())}.`,
    });
  reporter.note(`By the clocks of the nodes, "${text}" is ${countFrom(now)}.`);
  return countFrom(now);
}
