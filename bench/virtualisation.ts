import { lastSegment } from '../src/core/chain.ts';
import { openLoglet } from '../src/log/loglets/kinds.ts';
import type { LogServer } from '../src/log/logServer.ts';
import type { Benchmark } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { interleaved, statisticsOf } from './harness/measure.ts';

/**
 * Measures the overhead that the virtual log adds to an append: the time that each append spends outside the
 * LogServer client. Subtracting the percentiles of appends with and without the virtual log would measure
 * only network noise.
 */
export const virtualisation: Benchmark = {
  name: 'virtualisation',
  async run(setting) {
    const cluster = await BenchCluster.reusable(setting, 'one', '--servers', '3');
    const { logServers } = cluster.connection.cluster;
    const spent = { ms: 0 };
    const watched = new Map([...logServers].map(([id, server]) => [id, watchedBy(server, spent)]));
    const log = cluster.log(undefined, { logServers: watched });
    const loglet = openLoglet(lastSegment(await log.chain()), logServers);
    const payload = [Buffer.alloc(200, 'x')];
    const overhead: number[] = [];
    const throughLog = async () => {
      const began = performance.now();
      await log.append(payload);
      overhead.push(performance.now() - began - spent.ms);
    };
    const straight = async () => {
      await loglet.append(payload);
    };
    const rounds = setting.quick ? 20 : 3_000;
    // Warm up the JIT compiler, because a real client runs compiled code after its first second.
    for (let warm = 0; warm < rounds / 2; warm += 1) await Promise.all([throughLog(), straight()]);
    overhead.length = 0;
    const found = await interleaved(
      [
        { name: 'through the log', run: throughLog },
        { name: 'straight', run: straight },
      ],
      { rounds },
    );
    const cost = await statisticsOf(overhead);
    const [ours, peer] = [found.get('through the log'), found.get('straight')];
    if (ours === undefined || peer === undefined) throw new Error('nothing was measured');
    return {
      lines: [
        {
          what: 'added by VirtualLog, p99',
          ours: { ...cost, median: cost.p99 },
        },
        {
          what: 'one append',
          ours,
          peer: { name: 'straight to the loglet', measured: peer },
          ratio: ours.median / peer.median,
        },
      ],
      notes: ['Delos (OSDI 2020) reports 100–150 µs at p99'],
    };
  },
};

/** Wraps a server so that `spent` records the duration of its last append. */
function watchedBy(server: LogServer, spent: { ms: number }): LogServer {
  const append: LogServer['append'] = async (logletId, payloads) => {
    const began = performance.now();
    try {
      return await server.append(logletId, payloads);
    } finally {
      spent.ms = performance.now() - began;
    }
  };
  return new Proxy(server, {
    get: (target, name: keyof LogServer) => {
      if (name === 'append') return append;
      const member: unknown = target[name];
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}
