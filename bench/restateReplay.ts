import { sumBy } from '../src/core/compare.ts';
import { restateClusterAt } from '../src/engines/restate/connect.ts';
import type { Benchmark, Setting } from './harness/benchmark.ts';
import { compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';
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
  startLab,
  wipe,
} from './harness/restateLab.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { most: 1.5 };
const PAYMENTS_AT_A_TIME = 1_000;

/**
 * Measures `restore --to latest` of a base and one million records of the bank's payments, after the node
 * and the follower were killed. In the baseline, the node has lost only its partition store, so it loads the
 * same snapshots and replays its own log. Both end when every partition answers with its last state.
 */
export const restateReplay: Benchmark = {
  name: 'restate-replay',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const lab = await startLab(setting, await startS3(setting));
    const { records, state } = await fill(setting, lab);
    setting.say("measuring Restate's own replay");
    const own = single(await measureOwnRecovery(lab));
    await wipe(lab);
    setting.say('restoring');
    const restored = await measureRestore(lab, 'latest');
    setting.say(describeRestore(restored));
    if ((await readState(lab)) !== state) throw new Error('the restored state differs from the original');
    const what = `${records.toLocaleString('en')} records, until the application answers`;
    return {
      lines: [
        compare(what, single(restored.answeredMs), ["Restate's own replay", own], GOAL),
        { what: 'peak memory', ours: single(restored.restore.residentMb, 'MB') },
      ],
    };
  },
};

/** Returns the number of records in the logs, and the application's last state. */
async function fill(setting: Setting, lab: Lab): Promise<{ records: number; state: string }> {
  const follower = await RestateFollower.start(setting, lab.configFile);
  const calls = new RestateCalls([lab.ingress], describePayment);
  setting.defer(async () => calls.close());
  setting.say('making payments');
  const records = await payUntil(lab, calls, setting.quick ? 10_000 : 1_000_000);
  await markState(lab);
  const state = await readState(lab);
  await follower.awaitArchived();
  await Promise.all([follower.stop('SIGKILL'), lab.sandbox('kill', 'n1')]);
  return { records, state };
}

async function payUntil({ address }: Lab, calls: RestateCalls, records: number): Promise<number> {
  const cluster = restateClusterAt(address, 120_000);
  const readTails = () => Promise.all(Array.from({ length: PARTITIONS }, (_, id) => cluster.findTail(id)));
  try {
    for (;;) {
      const written = sumBy(await readTails(), ({ lsn }) => Number(lsn));
      if (written >= records) return written;
      await calls.send(PAYMENTS_AT_A_TIME);
    }
  } finally {
    await cluster.close();
  }
}

async function readState({ admin }: Lab): Promise<string> {
  const query = 'SELECT service_name, service_key, key, value_utf8 FROM state ORDER BY 1, 2, 3';
  return JSON.stringify(await post(`${admin}/query`, JSON.stringify({ query })));
}
