import { pauseLogs } from '../src/engines/native/backup/moment.ts';
import type { Benchmark, Line } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { interleaved, type Work } from './harness/measure.ts';

/**
 * Measures the longest time that appends wait while a restore point is created, from the first pause request
 * until the last sequencer resumes. The baseline is the reconfiguration of one log in the same cluster.
 */
export const restorePoint: Benchmark = {
  name: 'restore-point',
  async run(setting) {
    const lines: Line[] = [];
    for (const logs of setting.quick ? [1] : [10, 100, 1_000]) {
      setting.say(`${logs} logs`);
      const cluster = await BenchCluster.reusable(setting, `of-${logs}`, '--logs', String(logs));
      const one = cluster.log();
      const works: Work[] = [
        { name: 'one', run: () => one.reconfigure() },
        { name: 'all', run: async () => (await pauseLogs(cluster.connection.cluster)).pauseMs },
      ];
      const found = await interleaved(works, { rounds: setting.quick ? 1 : 20 });
      const [single, all] = [found.get('one'), found.get('all')];
      if (single === undefined || all === undefined) throw new Error('nothing was measured');
      const ratio = all.p99 / single.p99;
      lines.push({
        what: `${logs} logs, p99`,
        ours: { ...all, median: all.p99 },
        peer: { name: 'one reconfiguration', measured: { ...single, median: single.p99 } },
        ratio,
      });
      if (!setting.quick) await cluster.sandbox('down', '--delete');
    }
    return { lines };
  },
};
