import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { sumBy } from '../src/core/compare.ts';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import { openS3Repository } from '../src/repository/backends/s3/s3.ts';
import { listed } from '../src/repository/repository.ts';
import type { Benchmark, Setting } from './harness/benchmark.ts';
import { statisticsOf } from './harness/measure.ts';
import { type Ran, vlogDr } from './harness/programs.ts';
import { describePayment, RestateCalls } from './harness/restateCalls.ts';
import { RestateFollower } from './harness/restateFollower.ts';
import {
  describeRestore,
  type Lab,
  markState,
  measureOwnRecovery,
  measureRestore,
  PARTITIONS,
  post,
  type Restored,
  saveLineage,
  seconds,
  startLab,
  wipe,
} from './harness/restateLab.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { ratio: 1.5 };
const PAYMENTS_AT_A_TIME = 1_000;
/** The test restore from which `assess` takes its rates has only this share of the records. */
const TESTED_SHARE = 0.25;
const ARCHIVE_LAG_MS = 3_000;

/**
 * Measures `restore --to latest` of a base and one million records of the bank's payments, after the node
 * and the follower were killed. In the baseline, the node has lost only its partition store, so it loads the
 * same snapshots and replays its own log. Both end when every partition answers with its last state.
 */
export const restateReplay: Benchmark = {
  name: 'restate-replay',
  isFullOnly: true,
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const lab = await startLab(setting, await startS3(setting));
    const { records, expectedMs, state } = await fill(setting, lab);
    const putBack = await saveOriginal(setting, lab);
    const resetLineage = await saveLineage(setting, lab);
    const rounds: Round[] = [];
    while (rounds.length < (setting.quick ? 1 : 3)) {
      await putBack();
      await resetLineage();
      const round = await measureRound(lab, state);
      setting.say(
        `${describeRestore(round)}; plan ${seconds(round.plan.ms)}, own replay ${seconds(round.ownMs)}`,
      );
      rounds.push(round);
    }
    const collect = (pick: (round: Round) => number, unit?: string) => statisticsOf(rounds.map(pick), unit);
    const [plan, memory] = [
      await collect((one) => one.plan.ms),
      await collect((one) => one.plan.residentMb, 'MB'),
    ];
    const [ours, own] = [await collect((one) => one.answeredMs), await collect((one) => one.ownMs)];
    const [ratio, error] = [ours.median / own.median, expectedMs / ours.median];
    return {
      lines: [
        {
          what: `plan, ${records.toLocaleString('en')} records`,
          ours: plan,
        },
        {
          what: 'plan, peak memory',
          ours: memory,
        },
        {
          what: 'plan and restore, until the application answers',
          ours,
          peer: { name: 'Restate’s own replay', measured: own },
          ratio,
          goal: { says: `≤ ${GOAL.ratio} ×`, met: ratio <= GOAL.ratio },
        },
        { what: 'restore, peak memory', ours: await collect((one) => one.restore.residentMb, 'MB') },
        {
          what: 'the estimate of `assess`',
          ours: await statisticsOf([expectedMs]),
          peer: { name: 'the restore', measured: ours },
          ratio: error,
        },
      ],
      notes: [
        'Each plan watches the old archive for 8 s, and checks the records meanwhile.',
        `The estimate was made before the restores, from a test restore of ${100 * TESTED_SHARE}% of the records.`,
      ],
    };
  },
};

async function fill(
  setting: Setting,
  lab: Lab,
): Promise<{ records: number; expectedMs: number; state: string }> {
  const total = setting.quick ? 30_000 : 1_000_000;
  const config = ['--config', lab.configFile];
  const follower = await RestateFollower.start(setting, lab.configFile);
  const calls = new RestateCalls([lab.ingress], describePayment);
  setting.defer(async () => calls.close());
  setting.say('making payments');
  await payUntil(lab, calls, TESTED_SHARE * total);
  await vlogDr(['backups', 'test-restore', ...config]);
  await payUntil(lab, calls, total);
  await markState(lab);
  await sleep(ARCHIVE_LAG_MS);
  // A cluster of one node always has findings.
  const { stdout } = await vlogDr(['assess', '--json', ...config], { mayFail: true });
  const { records, expectedMs } = JSON.parse(stdout).restoreTime;
  const state = await readState(lab);
  await Promise.all([follower.stop('SIGKILL'), lab.sandbox('kill', 'n1')]);
  return { records, expectedMs, state };
}

async function payUntil({ address }: Lab, calls: RestateCalls, records: number): Promise<void> {
  const cluster = restateClusterAt(address, 120_000);
  const readTails = () => Promise.all(Array.from({ length: PARTITIONS }, (_, id) => cluster.findTail(id)));
  try {
    while (sumBy(await readTails(), ({ lsn }) => Number(lsn)) < records) await calls.send(PAYMENTS_AT_A_TIME);
  } finally {
    await cluster.close();
  }
}

async function readState({ admin }: Lab): Promise<string> {
  const query = 'SELECT service_name, service_key, key, value_utf8 FROM state ORDER BY 1, 2, 3';
  return JSON.stringify(await post(`${admin}/query`, JSON.stringify({ query })));
}

/** Returns a function that puts back the snapshots and the node's data. */
async function saveOriginal({ dir, defer }: Setting, lab: Lab): Promise<() => Promise<void>> {
  const [data, saved] = [join(lab.dir, 'data', 'n1'), join(dir, 'original')];
  await cp(data, saved, { recursive: true });
  const destination = await openS3Repository(`s3://${lab.s3.bucket}/snapshots`, lab.s3);
  defer(() => destination.close());
  const keys = await listed(destination, '', (key) => key);
  const objects = await Promise.all(keys.map(async (key) => ({ key, bytes: await destination.get(key) })));
  return async () => {
    await wipe(lab);
    await cp(saved, data, { recursive: true });
    for (const { key, bytes } of objects) if (bytes !== undefined) await destination.put(key, bytes);
  };
}

interface Round extends Restored {
  readonly plan: Ran;
  readonly ownMs: number;
}

async function measureRound(lab: Lab, state: string): Promise<Round> {
  const ownMs = await measureOwnRecovery(lab);
  await wipe(lab);
  const plan = await vlogDr(['restore', '--to', 'latest', '--json', '--config', lab.configFile]);
  const restored = await measureRestore(lab, 'latest');
  if ((await readState(lab)) !== state) throw new Error('the restored books differ from the original ones');
  return { ...restored, plan, ownMs };
}
