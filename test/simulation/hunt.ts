import { runShare, type Share } from './worker.ts';

/**
 * Runs seeds until a checker reports a violation, and prints it as JSON. `mutants.ts` runs this file in a
 * mutated bundle of the sources. The only argument is a JSON list of searches, which are run in order.
 */
export type Search = Pick<Share, 'profiles' | 'start' | 'seeds'>;

export interface Violated {
  /** The number of seeds that ran, including this one. */
  readonly seeds: number;
  readonly profile: string;
  readonly seed: number;
  readonly invariant: string;
  readonly message: string;
}

let seeds = 0;
let found: Violated | undefined;
for (const search of JSON.parse(process.argv[2] ?? '[]') as Search[]) {
  await runShare({ ...search, offset: 0, stride: 1, off: [] }, ({ profile, seed, violations: [first] }) => {
    seeds += 1;
    found = first && { seeds, profile, seed, ...first };
    return found === undefined;
  });
  if (found !== undefined) break;
}
// A mutated run may leave a sleeping task that nothing will ever wake.
process.stdout.write(found === undefined ? '' : JSON.stringify(found), () => process.exit(0));
