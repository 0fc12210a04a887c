import type { RunResult } from '../../plans/runResult.ts';
import type { RunSummary } from '../../runs/journal.ts';

export interface Span {
  readonly startedAt: number;
  readonly endedAt: number;
}

type Run = Span & RunResult & Pick<RunSummary, 'state' | 'command'>;

export function isWithin({ startedAt }: Span, outer: Span): boolean {
  return startedAt >= outer.startedAt && startedAt <= outer.endedAt;
}

/** A recovery that begins after the whole service was back belongs to another outage. `runs` is sorted by the start. */
export function splitOutages<T extends Run>(runs: readonly T[]): T[][] {
  const outages: T[][] = [];
  for (const run of runs) {
    const current = outages.at(-1);
    const continues = (earlier: readonly T[]): boolean =>
      !isRecovery(run) || earlier.some((outer) => isWithin(run, outer)) || !followService(earlier).isWhole;
    if (current !== undefined && continues(current)) current.push(run);
    else outages.push([run]);
  }
  return outages;
}

/** Routine runs, such as the move of one log, do not show that the service was down. */
export function findStart(runs: readonly Run[]): number {
  const isOpenPlaybook = ({ command, state }: Run) => command.startsWith('playbook run') && state !== 'done';
  return (runs.find((run) => isRecovery(run) || isOpenPlaybook(run)) ?? runs[0])?.startedAt ?? 0;
}

function isRecovery(run: Run): boolean {
  const isServing = readService(run);
  return isServing === false || (isServing === true && run.logs === undefined);
}

/** Finds when the last stopped log accepted appends again. `isWhole` says that a run has seen that of all logs. */
export function followService(runs: readonly Run[]): { backAt: number | null; isWhole: boolean } {
  let [backAt, isWhole, areAllStopped]: [number | null, boolean, boolean] = [null, false, false];
  const stopped = new Set<string>();
  for (const run of runs.toSorted((a, b) => a.endedAt - b.endedAt || b.startedAt - a.startedAt)) {
    const { logs, endedAt, remaining } = run;
    const isServing = readService(run);
    if (isServing === false) {
      [backAt, isWhole] = [null, false];
      if (logs === undefined) areAllStopped = true;
      for (const log of logs ?? []) stopped.add(log);
    } else if (isServing && logs === undefined) {
      // A playbook ends long after the run that has brought the service back.
      backAt = remaining === undefined ? endedAt : (backAt ?? endedAt);
      [isWhole, areAllStopped] = [true, false];
      stopped.clear();
    } else if (isServing && !isWhole) {
      for (const log of logs ?? []) stopped.delete(log);
      backAt = stopped.size === 0 && !areAllStopped ? endedAt : null;
    }
  }
  return { backAt, isWhole };
}

/** A recovery that was not finished shows that the service was not back. */
function readService({ state, effects, isServing }: Run): boolean | undefined {
  if (state === 'done') return isServing;
  return state !== 'refused' && (effects?.logs.length ?? 0) > 0 ? false : undefined;
}
