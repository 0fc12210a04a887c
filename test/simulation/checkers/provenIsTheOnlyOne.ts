import type { Observation } from '../../../src/core/evidence.ts';
import { lastSegment } from '../../../src/core/native/chain.ts';
import type { LogPlan } from '../../../src/core/native/reconstruct/rebuild.ts';
import { type Possible, possibleChains } from '../possible.ts';
import type { RunRecord } from '../run.ts';
import type { RunReport } from '../tally.ts';
import type { Checker, Violation } from './checkers.ts';

/** A plan, paired with the result of enumerating all possible worlds for the same evidence. */
interface Judged {
  readonly observation: Observation;
  readonly log: LogPlan;
  readonly possible: Exclude<Possible, { kind: 'not judged' }>;
}

/** A proven chain must be correct in every world that the evidence allows. */
export const provenIsTheOnlyOne: Checker = function* (run): Iterable<Violation> {
  for (const { log, possible } of judgedIn(run)) {
    const tip = log.segments.at(-1)?.logletId;
    if (log.verdict !== 'proven' || log.decision === 'nothing to do' || tip === undefined) continue;
    if (possible.kind === 'one chain' && possible.tips.has(tip)) continue;
    yield {
      invariant: 'what is proven is the only possibility (wrong proven)',
      message:
        `${log.logId} was proven to end with ${tip} (${log.endProof}); the same evidence allows a ` +
        `world in which it does not (${[...possible.tips].join(', ') || 'no common end'})`,
    };
  }
};

/**
 * Counts the logs that have only one possible chain. Also counts those that a plan still failed to prove,
 * grouped by circumstance.
 */
export function cautionOf(run: RunRecord): Pick<RunReport, 'oneChain' | 'overCautious'> {
  const one = judgedIn(run).filter(({ possible }) => possible.kind === 'one chain');
  const overCautious: Record<string, number> = {};
  for (const where of one.filter(({ log }) => log.verdict !== 'proven').map(circumstanceOf))
    overCautious[where] = (overCautious[where] ?? 0) + 1;
  return { oneChain: one.length, overCautious };
}

/**
 * The enumeration assumes that a required repository is up to date. The product does not assume this if a
 * cache names a loglet that the repository lacks.
 */
function circumstanceOf({ log, observation: { servers, chains } }: Judged): string {
  if (servers.every(({ answer }) => answer.kind === 'answered')) return 'all servers answer';
  const from = (wanted: string) =>
    chains.flatMap(({ source, chain }) => (source === wanted && chain.logId === log.logId ? chain : []));
  const listed = new Set(from('snapshot').flatMap(({ segments }) => segments.map((one) => one.logletId)));
  const isAhead = from('cache').some(
    (chain) => chain.snapshots.mode === 'required' && !listed.has(lastSegment(chain).logletId),
  );
  return isAhead ? 'a cache is ahead of the repository' : 'servers are silent';
}

const JUDGED = new WeakMap<Observation, Judged[]>();

function judgedIn({ world: { observations, scenario } }: RunRecord): Judged[] {
  // The enumeration assumes that the register was never rolled back.
  if (scenario.rollback || scenario.mixedSteps > 0) return [];
  return observations.flatMap(({ observation, plan }) => {
    const before = JUDGED.get(observation);
    if (before !== undefined) return before;
    const judged = plan.logs.flatMap((log): Judged[] => {
      const possible = possibleChains(observation, log.logId);
      return possible.kind === 'not judged' ? [] : [{ observation, log, possible }];
    });
    JUDGED.set(observation, judged);
    return judged;
  });
}
