import { BACKUP_PROFILES } from './backups/run.ts';
import { PROFILES } from './profiles.ts';

/** The totals for a set of runs, summed across workers. */
export interface Tally {
  runs: number;
  violated: number;
  wrongProven: number;
  events: number;
  acked: number;
  virtualMs: number;
  readonly verdicts: Record<string, number>;
  readonly invariants: Record<string, number>;
  readonly errors: Record<string, number>;
  /**
   * The number of logs for which enumerating the evidence leaves exactly one chain. `overCautious` counts
   * those that were refused anyway.
   */
  oneChain: number;
  readonly overCautious: Record<string, number>;
  /**
   * The number of logs whose servers all came back intact. `returnedRefused` counts those that were refused.
   */
  returned: number;
  returnedRefused: number;
}

/** The summary of one run that a worker reports to its parent. */
export interface RunReport {
  readonly profile: string;
  readonly seed: number;
  readonly events: number;
  readonly acked: number;
  readonly elapsedMs: number;
  readonly verdicts: Readonly<Record<string, number>>;
  readonly errors: Readonly<Record<string, number>>;
  readonly violations: readonly { readonly invariant: string; readonly message: string }[];
  readonly oneChain: number;
  readonly overCautious: Readonly<Record<string, number>>;
  readonly returned: number;
  readonly returnedRefused: number;
}

export function emptyTally(): Tally {
  return {
    runs: 0,
    violated: 0,
    wrongProven: 0,
    events: 0,
    acked: 0,
    virtualMs: 0,
    verdicts: {},
    invariants: {},
    errors: {},
    oneChain: 0,
    overCautious: {},
    returned: 0,
    returnedRefused: 0,
  };
}

export function count(tally: Tally, run: RunReport): void {
  tally.runs += 1;
  tally.events += run.events;
  tally.acked += run.acked;
  tally.virtualMs += run.elapsedMs;
  tally.oneChain += run.oneChain;
  tally.returned += run.returned;
  tally.returnedRefused += run.returnedRefused;
  addAll(tally.overCautious, run.overCautious);
  addAll(tally.verdicts, run.verdicts);
  addAll(tally.errors, run.errors);
  if (run.violations.length === 0) return;
  tally.violated += 1;
  if (run.violations.some(({ invariant }) => invariant.includes('wrong proven'))) tally.wrongProven += 1;
  for (const invariant of new Set(run.violations.map((one) => one.invariant)))
    tally.invariants[invariant] = (tally.invariants[invariant] ?? 0) + 1;
}

function addAll(sums: Record<string, number>, more: Readonly<Record<string, number>>): void {
  for (const [key, value] of Object.entries(more)) sums[key] = (sums[key] ?? 0) + value;
}

export function profilesNamed(name: string): string[] {
  if (name === 'all') return Object.keys(PROFILES);
  if (name === 'striped') return Object.keys(PROFILES).filter((one) => one.startsWith('striped-'));
  if (BACKUP_PROFILES.includes(name)) return [name];
  const names = name.split(',');
  for (const one of names)
    if (PROFILES[one] === undefined)
      throw new Error(`no profile ${one}: ${Object.keys(PROFILES).join(', ')}, striped, backups, all`);
  return names;
}
