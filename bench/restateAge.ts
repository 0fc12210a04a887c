import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { compileTemporarily } from '../.build/compile.js';
import { connectTo, PagedStore } from '../test/support/meteredBucket.ts';
import { ageArchive } from '../test/support/restate/aged/generate.ts';
import { WORK } from '../test/support/restate/aged/work.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { asDetail, atMost, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';
import { ROOT } from './harness/programs.ts';
import type { Usage, WorkerMessage } from './harness/restateAgeWorker.ts';

const GOAL = { megabytes: 500, growth: { most: 1.5 } };
const PARTS_WITH_GOAL = [
  "the follower's start",
  'its first prune and check',
  '`assess`',
  '`assess` without a follower',
];
const YOUNG_DAYS = 3;

/** Counts the cost of routine work on a Restate archive with 3 and with 30 days of retention. */
export const restateAge: Benchmark = {
  name: 'restate-age',
  async run(setting) {
    const worker = await compileTemporarily(join(ROOT, 'bench', 'harness', 'restateAgeWorker.ts'));
    const young = await measure(setting, worker, YOUNG_DAYS);
    const old = await measure(setting, worker, setting.quick ? 5 : 30);
    const peak = Math.max(...[...old.values()].map(({ megabytes }) => megabytes));
    return {
      lines: [
        ...[...old].flatMap(([part, usage]) => compareUsage(part, usage, young.get(part) as Usage)),
        atMost('peak memory of any process', single(peak, 'MB'), GOAL.megabytes),
      ],
    };
  },
};

function compareUsage(part: string, old: Usage, young: Usage): Line[] {
  const goal = PARTS_WITH_GOAL.includes(part) ? GOAL.growth : undefined;
  const toLine = (what: string, unit: string, read: (usage: Usage) => number, limit?: typeof goal): Line =>
    compare(what, single(read(old), unit), [`${YOUNG_DAYS} days`, single(read(young), unit)], limit);
  const lines = [
    toLine(part, 'requests', ({ requests }) => requests, goal),
    asDetail(toLine(`${part}, listed`, 'names', ({ names }) => names)),
    asDetail(toLine(`${part}, downloaded`, 'kB', ({ bytes }) => bytes / 1_000)),
    asDetail(toLine(`${part}, memory`, 'MB', ({ megabytes }) => megabytes, goal)),
  ];
  return lines.filter(({ ours }) => ours.median > 0);
}

async function measure(setting: Setting, worker: string, days: number): Promise<Map<string, Usage>> {
  setting.say(`writing ${days} days`);
  const store = new PagedStore();
  const logs = setting.quick ? 2 : 24;
  let { now } = await ageArchive(store, logs, days);
  setting.say(`measuring with ${store.size.toLocaleString('en')} objects`);
  const serve = connectTo(store);
  const usages = new Map<string, Usage>();
  for (const index of WORK.keys()) {
    const child = fork(worker, [index, logs, now].map(String), { serialization: 'advanced' });
    setting.defer(async () => child.kill());
    child.on('message', (message: WorkerMessage) => {
      if ('method' in message) return void child.send([serve(message.method, message.args)]);
      usages.set(message.part, message.usage);
      now = message.now;
      child.send([]);
    });
    const [code] = await once(child, 'exit');
    if (code !== 0) throw new Error(`a measured process ended with ${code}`);
  }
  return usages;
}
