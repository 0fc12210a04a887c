import { runShare } from './worker.ts';

/**
 * Counts the seeds that run until a deliberate bug is detected. `mutants.ts` runs this file in a mutated copy of the
 * sources. The arguments are the profiles, the number of seeds and the first seed.
 */
const [profiles = 'calm', seeds = '400', start = '1'] = process.argv.slice(2);

let ran = 0;
await runShare(
  {
    profiles: profiles.split(','),
    start: Number(start),
    seeds: Number(seeds),
    offset: 0,
    stride: 1,
    off: [],
  },
  (run) => {
    ran += 1;
    const [found] = run.violations;
    if (found === undefined) return true;
    process.stdout.write(JSON.stringify({ seeds: ran, profile: run.profile, seed: run.seed, ...found }));
    return false;
  },
);
// A mutated run may leave a sleeping task that nothing will ever wake.
process.exit(0);
