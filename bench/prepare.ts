import { BASELINE, buildBaseline, EVERYDAY_BASELINE } from './harness/baseline.ts';

// After this, the benchmarks can run without a network.
for (const release of [BASELINE, EVERYDAY_BASELINE]) await buildBaseline(release);
