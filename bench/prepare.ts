import { buildBaseline } from './harness/baseline.ts';

// After this, the benchmarks can run without a network.
await buildBaseline();
