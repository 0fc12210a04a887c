import { expect } from 'vitest';
import { startService } from './application.ts';
import { type NativeSite, SERVERS } from './nativeSite.ts';
import { type Operator, oneLine } from './operator.ts';
import type { Scenario } from './scenario.ts';
import { DISKS_ARE_GONE } from './serverScenarios.ts';
import { CONFIG, MEMBERS } from './site.ts';

const ANSWERS = [
  DISKS_ARE_GONE,
  [/addresses belong to the cluster/, 'y'],
  [/Which moment/, 'latest'],
] as const;

/** The servers' hosts keep their configuration, so they format the new disks with the first cluster's id. */
export async function destroyCluster(site: NativeSite): Promise<void> {
  await Promise.all([site.replaceDisks(...SERVERS), site.replaceHosts(...MEMBERS)]);
  await site.startMembers(...MEMBERS);
}

/** Runs the guide once, and compares the loss on its screens with the application's own record. */
async function recover(
  site: NativeSite,
  operator: Operator,
  archived: number,
  answers = ANSWERS,
): Promise<number> {
  const before = site.application.acknowledged;
  const screen = oneLine(await operator.guide({ answers }));
  const moment = Date.parse(/to the archived moment (\S+Z)/.exec(screen)?.[1] ?? '');
  const end = Number(/log from end bytes\D+ payments \d+ (\d+)/.exec(screen)?.[1]);
  expect([moment, end]).not.toContain(Number.NaN);
  expect(screen).toContain('Give your clients the new configuration');
  expect(site.application.acknowledged, 'a client of the lost cluster must be refused').toEqual(before);

  const missing = await site.application.listMissing();
  expect(missing).toEqual(before.filter(({ position }) => position >= end));
  expect(missing.filter(({ at }) => at < moment)).toEqual([]);
  expect(before.length - missing.length).toBeGreaterThanOrEqual(archived);
  const lostMs = missing.length === 0 ? 0 : missing.at(-1).at - moment;
  operator.transcript += `# The application lost ${missing.length} of ${before.length} entries, or ${lostMs} ms.\n\n`;
  await site.application.restartWithout(missing);
  await site.application.progress();
  return missing.length;
}

export const TWO_TOTAL_LOSSES: Scenario<NativeSite> = {
  name: 'all-disks-lost',
  async play(site, operator) {
    await site.application.hurry();
    const first = await site.untilArchived();
    await destroyCluster(site);
    await recover(site, operator, first);

    // The follower has survived the first loss. It dies just before the second, and its machine keeps only the keys.
    const second = await site.untilArchived();
    await site.admin.run('systemctl kill --signal=KILL vlog-dr-backup; systemctl stop vlog-dr-backup');
    await site.application.progress();
    await destroyCluster(site);
    await site.loseAdminFiles();
    const [recoverConfig] = await site.readManual('native/total-loss.md');
    // The first restore is recent, and the saved configuration is older, so that restore might have been a rehearsal.
    const answers = [...ANSWERS, [/Which one were your applications/, /^2\./]] as const;
    await operator.type(recoverConfig, { answers }, [0]);
    expect(await recover(site, operator, second, answers)).toBeGreaterThan(0);
    await site.startFollower();
    await operator.recover();
  },
};

/** The operator has chosen a new id before formatting the disks, as `init --new` does. */
export const NEW_CONFIGURATION: Scenario<NativeSite> = {
  name: 'cluster-lost',
  async play(site, operator) {
    const archived = await site.untilArchived();
    await site.admin.run('systemctl stop vlog-dr-backup');
    await site.on(
      ['admin', ...SERVERS],
      `sed -Ei 's/id: [0-9a-f-]{36}/id: ${crypto.randomUUID()}/' ${CONFIG}`,
    );
    await destroyCluster(site);
    await recover(site, operator, archived);
    await site.startFollower();
  },
};

/** Restores an earlier time beside production, under production's name, and archives test entries there. */
const REHEARSAL = `. ./.profile; cd /etc/vlog-dr; export VLOG_DR_CONFIG=rehearsal.yaml VLOG_DR_STATE_DIR=/tmp/rehearsal/state
  vlog-dr init --new --name orders --out rehearsal.yaml --metastore http://127.0.0.1:7300 --server r1=http://127.0.0.1:7301
  sed -n '/^repository:/,$p' vlog-dr.yaml >> rehearsal.yaml
  id=$(awk '$1 == "id:" { print $2; exit }' rehearsal.yaml)
  vlog-dr serve metastore --dir /tmp/rehearsal/m --port 7300 >/tmp/m.log 2>&1 & m=$!
  vlog-dr serve logserver --data-dir /tmp/rehearsal/r1 --server-id r1 --cluster-id $id --port 7301 --peers rehearsal.yaml --format >/tmp/r1.log 2>&1 & r=$!
  until grep -q 7300 /tmp/m.log && grep -q 7301 /tmp/r1.log; do sleep 0.2; done
  vlog-dr restore --to latest --as-copy --apply --yes
  seq 500 | vlog-dr log append payments
  vlog-dr backup
  vlog-dr restore-point create
  kill $m $r; rm rehearsal.yaml`;

/** The application's and the follower's units keep restarting, and a rehearsal has the newest backups in the bucket. */
export const LOSS_WITH_A_PAST: Scenario<NativeSite> = {
  name: 'all-disks-lost-after-a-rehearsal',
  playbooks: ['all-disks-lost'],
  async play(site, operator) {
    await site.application.hurry();
    const archived = await site.untilArchived();
    await destroyCluster(site);
    await site.admin.run(REHEARSAL);
    await site.application.startRestarting();
    await startService(site.admin, 'restart-follower', [
      `ExecStart=/bin/sh -c 'while sleep 6; do systemctl try-restart vlog-dr-backup; done'`,
    ]);
    await recover(site, operator, archived);
    await site.admin.run('systemctl disable --now restart-follower restarting');
    operator.transcript += `# The restarting service was refused with ${site.application.refusals.join(', ')}.\n\n`;
    // `try-restart` does not start a follower that has exited permanently.
    await site.untilArchived();
    await operator.recover();
  },
};

/** Prints the same 2 GiB of lines each time. */
const LEDGER =
  'openssl enc -aes-128-ctr -K 0 -iv 0 -in /dev/zero 2>/dev/null | base64 -w 65536 | head -n 32768';

/** The history is so large that the guide offers to accept appends first. */
export const LARGE_TOTAL_LOSS: Scenario<NativeSite> = {
  name: 'append-first',
  timeoutMs: 1_800_000,
  playbooks: ['all-disks-lost'],
  async play(site, operator) {
    const { application, admin, bucket } = site;
    await operator.type(
      `vlog-dr log create ledger && { ${LEDGER} || true; } | vlog-dr log append ledger`,
      {},
      [0],
    );
    await operator.type('vlog-dr backup', {}, [0]);
    await application.pause();
    await site.untilArchived();
    await destroyCluster(site);
    let duringCopy = '';
    const restartApplication = async () => {
      await application.restartWithout([]);
      await application.progress();
      duringCopy = await admin.run('. ./.profile; vlog-dr assess || true');
    };
    await operator.guide({
      answers: [[/Accept appends before the history is copied/, 'y'], ...ANSWERS],
      chores: [[/Appends are accepted again/, restartApplication]],
    });
    expect(duringCopy).toContain('SEGMENT_ONLY_IN_REPOSITORY');

    await admin.run('systemctl stop vlog-dr-backup');
    await bucket.empty();
    const digests = await operator.type(
      `{ ${LEDGER} || true; } | sha1sum; vlog-dr log read ledger | sha1sum`,
      {},
      [0],
    );
    expect(digests).toMatch(/\b([0-9a-f]{40}) .*\b\1 /s);
    expect(await application.listMissing()).toEqual([]);
    // Otherwise the follower would upload the whole history again.
    await operator.type('vlog-dr log trim ledger --to 32768 --apply --yes && vlog-dr backup');
    await site.startFollower();
  },
};
