import { expect, test } from 'vitest';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { backupChecks } from '../../../../src/core/findings/restate/checks/backups.ts';

function withArchive(isFollowed: boolean) {
  const history = { number: 1, logs: [], gaps: [], rolledBack: [], isFollowed };
  return { archive: { histories: [history], restorable: [{ history: 1 }], problems: [], lagSeconds: 0 } };
}

test.for([
  ['has no archive', [], {}],
  ['is archived only now and then', [], withArchive(false)],
  ['was archived continuously', ['--data'], withArchive(true)],
  ['replaces an archived one', ['--data'], { archivedPredecessor: '7' }],
])('the follower that is proposed for a cluster that %s has the flags %j', ([, flags, changes]) => {
  const saved = { lastVersion: 1, without: ['nodes_config'] };
  const state = { saved, logs: [], logServers: [], metaStore: { health: 'ok' }, ...changes };
  const finding = backupChecks.flatMap((check) => check(state)).find(({ code }) => code === 'BACKUP_BEHIND');
  expect(finding.next).toEqual(nextCommand('backup', '--follow', ...flags));
});
