import { spawnSync } from 'node:child_process';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { interleaved, type Work } from './harness/measure.ts';
import { BIN, findProgram, findRestatectl, HOW_TO_GET } from './harness/programs.ts';

/** Times the shortest commands, from fork to exit. */
export const startup: Benchmark = {
  name: 'startup',
  async run(setting) {
    const etcdctl = findProgram('etcdctl');
    const restatectl = findRestatectl();
    const works = [
      starting('node -e 0', process.execPath, '-e', '0'),
      starting('vlog-dr --version', process.execPath, BIN, '--version'),
      starting('vlog-dr --help', process.execPath, BIN, '--help'),
      ...(etcdctl === undefined ? [] : [starting('etcdctl version', etcdctl, 'version')]),
      ...(restatectl === undefined ? [] : [starting('restatectl --version', restatectl, '--version')]),
    ];
    const found = await interleaved(works, { rounds: setting.quick ? 1 : 41 });
    const lines = ['vlog-dr --version', 'vlog-dr --help'].flatMap((what): Line[] => {
      const ours = found.get(what);
      if (ours === undefined) return [];
      return [...found]
        .filter(([name]) => !name.startsWith('vlog-dr'))
        .map(([name, measured]) => ({
          what,
          ours,
          peer: { name, measured },
          ratio: ours.median / measured.median,
        }));
    });
    const missing = [
      ...(etcdctl === undefined ? [HOW_TO_GET.etcdctl] : []),
      ...(restatectl === undefined ? [HOW_TO_GET.restatectl] : []),
    ];
    return {
      lines: [...lines, ...(await connecting(setting))],
      missing: missing.filter((one) => one !== undefined),
    };
  },
};

/** Times commands that read a configuration and query a small cluster. */
async function connecting(setting: Setting): Promise<Line[]> {
  const { config } = await BenchCluster.reusable(setting, 'one', '--repo', `file://${setting.dir}/repo`);
  const name = 'node -e 0';
  const commands = ['assess', 'log read 1'].map((words) =>
    starting(`vlog-dr ${words}`, process.execPath, BIN, ...words.split(' '), '--config', config),
  );
  const works = [starting(name, process.execPath, '-e', '0'), ...commands];
  const found = await interleaved(works, { rounds: setting.quick ? 1 : 15 });
  const measured = found.get(name);
  return [...found].flatMap(([what, ours]) => {
    if (measured === undefined || what === name) return [];
    return [{ what, ours, peer: { name, measured }, ratio: ours.median / measured.median }];
  });
}

function starting(name: string, path: string, ...args: string[]): Work {
  return {
    name,
    run: async () => {
      const began = performance.now();
      const { status, error } = spawnSync(path, args, { stdio: 'ignore' });
      if (status !== 0) throw error ?? new Error(`${name}: exit ${status}`);
      return performance.now() - began;
    },
  };
}
