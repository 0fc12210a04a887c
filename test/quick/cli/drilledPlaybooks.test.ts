import { expect, it } from 'vitest';
import { SCENARIOS } from '../../../src/lab/drill/scenarios.ts';
import { runMain } from '../../support/inProcess.ts';

const PLAYED_ELSEWHERE = [
  // This playbook copies partitions through a snapshot repository, which drills do not have.
  // `restate/deadMajority.test.ts` runs it.
  'restate-fewer-copies',
  // This playbook needs a follower and its archive. `restate/remedies.test.ts` runs it.
  'restate-most-nodes-lost',
  // This playbook runs the same restore as `all-disks-lost`, which has a drill.
  // `playbook/allDisksLost.test.ts` runs it.
  'cluster-lost',
  // `playbook/allDisksLost.test.ts` runs this one too.
  'restore-in-place',
  // These control the MetaStore's hosts. `test/remote/guide/` runs them.
  'metastore-member-lost',
  'metastore-split',
];

it('every bundled playbook has a drill or is listed as tested elsewhere', async () => {
  const { stdout } = await runMain(['playbook', 'list', '--json']);
  const { playbooks } = JSON.parse(stdout) as { playbooks: readonly { id: string }[] };
  const drilled = new Set([...SCENARIOS.map((scenario) => scenario.playbook), ...PLAYED_ELSEWHERE]);
  expect(playbooks.map((one) => one.id).filter((id) => !drilled.has(id))).toEqual([]);
});
