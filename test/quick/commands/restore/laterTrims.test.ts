import { expect, test, vi } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRestore } from '../../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { observe } from '../../../../src/engines/native/observe/observe.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';
import { newJournal, replaceDisk } from '../../../support/repairs.ts';

const LOGS = new Set([LOG]);

// Each letter is an entry, `|` is a reconfiguration, `!` is a backup of the entries, and a number is a trim.
test.each([
  ['abc!de4', 'abc', 0n],
  ['abc!|de4', 'abc', 0n],
  ['ab|c!|d3|e|fg6', 'abc', 0n],
  ['ab|cd!e1', 'abcd', 0n],
  ['ab!1|cd!e3', 'bcd', 1n],
  ['ab|cd1!e3', 'bcd', 1n],
])(
  'after the history %s and a total loss, a restore in place returns %s',
  async (history, expected, from) => {
    const world = await TestCluster.start({ servers: 3, snapshots: 'best-effort' });
    const archive = new LogArchive({ repository: world.repository, clusterId: world.clusterId });
    const cluster = operationsOn(world, { archive });
    for (const event of history) {
      if (event === '|') await world.client().reconfigure();
      else if (event === '!') await backupData({ cluster, archive }, [LOG]);
      else if (/\d/.test(event)) await world.client().trim(BigInt(event));
      else await world.client().append(payloads(event));
    }
    // A client on the operator's machine has seen the last trim.
    let cached = await world.metaStore.get(LOG);
    cluster.chainCache = {
      list: async () => [LOG],
      load: async () => cached,
      save: async (chain) => {
        cached = chain;
      },
    };
    for (const id of world.servers.keys()) await replaceDisk(world, cluster, id);
    world.metaStore.lose();

    const consent = { acceptLoss: LOGS, acceptUnproven: LOGS, oldMetaStoreDestroyed: true };
    const request = { into: world.metaStore, consent };
    await applied(cluster, await planned(cluster, request), request);
    expect((await assess(cluster)).findings.map(({ code }) => code)).toContain('SEGMENT_LOST');
    const plan = await observeAndPlan({ cluster, archive }, LOG, LOGS);
    await applyRestore({ cluster, archive, plan, journal: newJournal(cluster).journal });

    expect((await world.metaStore.get(LOG)).trimPoint).toBe(from);
    const to = from + BigInt(expected.length);
    expect((await texts(world.client({ archive }), { from, to })).join('')).toBe(expected);
  },
);

test('a rebuild says so if the repository fails while it looks for trims to undo', async () => {
  const world = await TestCluster.start({ servers: 3, snapshots: 'best-effort' });
  const archive = new LogArchive({ repository: world.repository, clusterId: world.clusterId });
  const cluster = operationsOn(world, { archive });
  await world.client().append(payloads('a', 'b', 'c'));
  await backupData({ cluster, archive }, [LOG]);
  await world.client().trim(2n);
  await world.client().reconfigure();
  for (const id of world.servers.keys()) await replaceDisk(world, cluster, id);
  world.metaStore.lose();
  const observation = await observe(cluster);
  expect(observation.restorable).toHaveLength(1);

  const outage = new PortError('unavailable', { subject: 'list', message: 'the store answered 503' });
  vi.spyOn(LogArchive.prototype, 'objects').mockRejectedValueOnce(outage);
  const { rejectedEvidence } = await planned(cluster, { into: world.metaStore });
  expect(rejectedEvidence).toEqual([expect.stringMatching(/503.*trim/)]);
});
