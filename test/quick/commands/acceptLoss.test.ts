import { describe, expect, test } from 'vitest';
import { type LossJob, parseAcceptLoss } from '../../../src/cli/acceptLoss.ts';
import type { Command } from '../../../src/cli/app.ts';
import { Options } from '../../../src/cli/options.ts';
import { parseCommandLine } from '../../../src/cli/program.ts';
import { typedIn } from '../../../src/cli/typed.ts';
import { logCreateCommand } from '../../../src/commands/log/command.ts';
import { rebuildMetastoreCommand } from '../../../src/commands/rebuild-metastore/command.ts';
import { restoreCommand } from '../../../src/commands/restore/command.ts';
import { retireCommand } from '../../../src/commands/retire/command.ts';
import { sealCommand } from '../../../src/commands/seal/command.ts';
import type { App } from '../../../src/commands/shared/app.ts';
import { promoteCommand } from '../../../src/commands/standby/command.ts';
import { verifyCommand } from '../../../src/commands/verify/command.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { type ConsentFlag, listSubjects } from '../../../src/core/consent.ts';
import { logId } from '../../../src/core/ids.ts';
import { type Advice, adviceText } from '../../../src/core/text.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../src/engines/native/backup/createPoint.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { objectOfKey } from '../../../src/repository/native/data/format.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { CLUSTER_ID, payloads, TestCluster } from '../../support/cluster.ts';
import { RestoredSite } from '../../support/restoredSite.ts';

const COMMANDS: Readonly<Record<string, Command<App, never>>> = {
  'log create': logCreateCommand,
  'rebuild-metastore': rebuildMetastoreCommand,
  restore: restoreCommand,
  retire: retireCommand,
  seal: sealCommand,
  'standby promote': promoteCommand,
  verify: verifyCommand,
};

interface Printed {
  readonly given?: readonly ConsentFlag[];
  readonly consent?: { readonly acceptLoss: readonly string[] };
  readonly accepted?: readonly { readonly logId: string }[];
  readonly next: string;
}

/** Runs a command line on a cluster in memory, and returns its result. */
async function run(site: RestoredSite, line: string): Promise<Printed> {
  const argv = line.split(' ');
  const { invocation } = parseCommandLine(COMMAND_TABLE, argv, { version: '0.0.0', columns: 80 });
  const command = invocation && COMMANDS[invocation.spec.path];
  if (invocation === undefined || command === undefined) throw new Error(`cannot run ${line}`);
  const { cluster } = site.open();
  const connection = { engine: 'native', cluster, config: { stateDir: '/state', cluster: { name: 'test' } } };
  let printed: Printed = { next: '' };
  const app = {
    ...cluster,
    absolute: (path: string) => path,
    openDataDir: () => Promise.reject(new Error('no data directory was given')),
    flags: { json: true, yes: true },
    typed: typedIn(argv),
    connect: async () => connection,
    connectAny: async () => connection,
    planTarget: () => ({
      nameMetaStore: () => 'memory',
      assertChangeable: async () => {},
      compareConfig: async () => ({ warnings: [] }),
    }),
    out: {
      table: () => '',
      result: (value: object, text: () => string, next?: Advice) => {
        const lastResort = /^Last resort.*/m.exec(text())?.[0];
        printed = { ...value, next: lastResort ?? (next === undefined ? '' : adviceText(next)) };
      },
    },
  };
  await command(app as unknown as App, invocation.args, invocation.options);
  return printed;
}

function listAccepted({ given = [], accepted = [], consent }: Printed): string[] {
  if (consent !== undefined) return [...consent.acceptLoss];
  return [...listSubjects(given, 'accept-loss'), ...accepted.map((one) => one.logId)].sort();
}

type Accident = (site: RestoredSite, logs: readonly string[]) => Promise<void>;

/** Each log has a sealed segment on all three servers. Only the first of its two entries is backed up. */
async function afterAccident(logs: readonly string[], accident: Accident): Promise<RestoredSite> {
  const site = new RestoredSite(
    await TestCluster.empty({ servers: 3, snapshots: 'best-effort', durability: { kind: 'majority' } }),
  );
  for (const id of logs.map(logId)) {
    const log = site.log(id);
    await log.create({ clusterId: CLUSTER_ID });
    await log.append(payloads('a'));
    await backupData(site.open(), [id]);
    await log.append(payloads('b'));
    await log.reconfigure();
  }
  await accident(site, logs);
  return site;
}

function damage(servers: readonly string[]): Accident {
  return async (site, logs) => {
    const { world } = site;
    for (const log of logs) {
      const [first] = (await world.metaStore.get(logId(log)))?.segments ?? [];
      if (first === undefined) throw new Error(`log ${log} has no segment`);
      for (const server of servers)
        for (const position of [0n, 1n]) world.server(server).disk.damage(first.logletId, position);
    }
    // A server notices damage only when it reads the entry.
    await verify(site.open().cluster);
  };
}

const damageAllCopies = damage(['s1', 's2', 's3']);
const leaveOneCopy = damage(['s2', 's3']);

const loseMajority: Accident = async ({ world }) => {
  for (const server of ['s2', 's3']) world.server(server).kill();
};

const damageBackups: Accident = async (site) => {
  await site.open().cluster.snapshots?.saveConfig(`cluster: {name: test, id: ${CLUSTER_ID}}`);
  await createNativePoint(site.open());
  const { repository } = site.world;
  for (const key of await toArray(repository.list('')))
    if (objectOfKey(key)?.from === 1n) await repository.put(key, Buffer.from('rotten'));
};

const loseClusterToo: Accident = async (site, logs) => {
  await damageBackups(site, logs);
  site.lose();
};

describe('--accept-loss all', () => {
  // The last two columns are the logs that are given up, of `1` and `2`, and of `1` and `all`.
  const MEANINGS: readonly (readonly [string, Accident, string[], string[]])[] = [
    ['seal --all', loseMajority, ['1', '2'], ['all']],
    ['rebuild-metastore --from-loglets', loseMajority, ['1', '2'], ['all']],
    ['verify --apply', damageAllCopies, ['1', '2'], ['all']],
    ['restore --to latest', loseClusterToo, ['1', '2'], ['all']],
    ['restore 1 --to latest --as past', damageBackups, ['1'], ['1']],
    ['restore 1', damageAllCopies, [], []],
    ['retire s1', leaveOneCopy, [], ['all']],
  ];

  test.each(MEANINGS)('gives up only the expected logs in `%s`', async (line, accident, plain, withAll) => {
    const accept = async (logs: string[], value: string) =>
      listAccepted(await run(await afterAccident(logs, accident), `${line} --accept-loss ${value}`));
    expect(await accept(['1', '2'], '1')).toEqual(['1']);
    expect(await accept(['1', '2'], 'all')).toEqual(plain);
    expect(await accept(['1', 'all'], 'all')).toEqual(withAll);
  });

  test.each(['log create 1', 'standby promote'])('is a usage error in `%s`', async (line) => {
    await expect(run(await RestoredSite.start(), `${line} --accept-loss all`)).rejects.toMatchObject({
      code: 'E_USAGE',
      message: expect.stringContaining('--accept-loss'),
    });
  });
});

test.each<[LossJob, string, string, boolean]>([
  ['restore --resume-subscriptions', 'all', 'billing', false],
  ['restore --resume-subscriptions', 'billing,audit', 'billing', false],
  ['restore --resume-subscriptions', 'billing,audit', 'billing,audit', true],
  ['restore --from volumes', 'all', 'all', true],
  ['restore --from volumes', '1', 'all', false],
  ['rebuild-metastore', '1, 2', '2', true],
])('in `%s`, whether `--accept-loss %s` gives up %s is %s', (job, value, subject, isAccepted) => {
  expect(parseAcceptLoss(new Options({ acceptLoss: [value] }), job).has(subject)).toBe(isAccepted);
});

test.each<[string, string, Accident]>([
  ['retire s1', '5', leaveOneCopy],
  ['restore --to latest', '5', loseClusterToo],
  ['restore --to latest', 'all', loseClusterToo],
  ['rebuild-metastore --from-loglets', 'all', loseMajority],
])('`%s` proposes consents that it accepts for logs 1 to 4 and %s', async (line, last, accident) => {
  const logs = ['1', '2', '3', '4', last];
  const site = await afterAccident(logs, accident);
  const [consents] = /--accept-loss .*(?= --apply)/.exec((await run(site, line)).next) ?? [];
  expect(listAccepted(await run(site, `${line} ${consents}`))).toEqual(logs);
});
