import { expect, test } from 'vitest';
import {
  type Candidate,
  describeUnknownRelease,
  findIncompatibilities,
  involvesRelease17,
  listVersionAssumptions,
  type Requirements,
} from '../../../../src/core/restate/nodes/compatibility.ts';
import { assertReadyForDowngrade } from '../../../../src/engines/restate/restore/settings.ts';
import { realClock } from '../../../support/realClock.ts';

const backup = (version: string, more: Partial<Requirements> = {}): Requirements => ({
  versions: [version],
  features: ['sharding'],
  hasCompactSchema: false,
  ...more,
});
const waiting = (protocol: number, features = ['sharding']): Candidate => ({
  name: 'n1',
  capabilities: { protocol, features },
});
const member = (version: string): Candidate => ({ name: 'n1', version });

test.each([
  ['the same version', backup('1.7.12'), waiting(3)],
  ['the next minor version', backup('1.7.12'), member('1.8.1')],
  ['the previous minor version', backup('1.8.1'), waiting(3)],
  ['the compact encoding on 1.8', backup('1.8.1', { hasCompactSchema: true }), waiting(6)],
  [
    'a backup that still lists a node from before an upgrade',
    backup('', { versions: ['1.6.2', '1.7.3'] }),
    waiting(6),
  ],
  ['a backup without versions', backup('', { versions: [] }), waiting(6)],
])('accepts %s', (_, needed, node) => {
  expect(findIncompatibilities(needed, [node])).toEqual([]);
});

test.each([
  [backup('1.8.1', { hasCompactSchema: true }), waiting(3), /compact encoding.*Run Restate 1\.8 on n1/],
  [backup('', { versions: [], hasCompactSchema: true }), waiting(3), /compact encoding/],
  [backup('1.7.2'), waiting(6), /needs 1\.7\.3 or later\. Run Restate 1\.7 /],
  [backup('1.6.2'), waiting(6), /skipping a minor version/],
  [backup('1.7.12'), member('1.9.0'), /1\.9\.0 cannot load the data of Restate 1\.7/],
  [backup('1.10.0'), member('1.8.1'), /Run Restate 1\.10 /],
  [backup('1.7.12'), waiting(3, []), /lacks these features of the backup: sharding/],
])('refuses incompatible nodes (%#)', (needed, node, problem) => {
  expect(findIncompatibilities(needed, [node])).toEqual([expect.stringMatching(problem)]);
});

test('states an unknown version and a downgrade as assumptions', () => {
  expect(listVersionAssumptions(backup('1.7.12'), [waiting(3), { name: 'stopped' }])).toEqual([]);
  expect(listVersionAssumptions(backup('1.8.1'), [waiting(3)]).join()).toContain('downgrade');
  expect(listVersionAssumptions(backup('', { versions: [] }), []).join()).toContain('does not record');
});

test('names the releases whose records are unknown', () => {
  expect(describeUnknownRelease(['1.6.2', '1.7.12', '1.8.1'])).toBeUndefined();
  expect(describeUnknownRelease(['1.8.1', '1.9.0', '1.10.0', 'dev'])).toContain('1.9.0, 1.10.0, dev,');
});

test.each([
  [backup('1.8.1'), waiting(6), false],
  [backup('1.8.1'), { name: 'stopped' }, false],
  [backup('1.8.1'), waiting(3), true],
  [backup('1.7.12'), waiting(6), true],
  [backup('', { versions: [] }), waiting(6), true],
])('knows whether Restate 1.7 writes or replays the records (%#)', (needed, node, expected) => {
  expect(involvesRelease17(needed, [node])).toBe(expected);
});

test('a downgrade from 1.8 needs 1.7.3, no irreversible option, and vqueues on every node', async () => {
  expect(findIncompatibilities(backup('1.8.1'), [member('1.7.2')]).join()).toContain('1.7.3 or later');
  const option = 'experimental-enable-inconsistent-state-mutation-cleanup';
  const check = (value: string, node: Candidate) =>
    findIncompatibilities(backup('1.8.1', { settings: { [option]: [value] } }), [node]);
  expect(check('true', waiting(3)).join()).toContain(option);
  expect([...check('false', waiting(3)), ...check('true', member('1.8.1'))]).toEqual([]);

  const join = (values: object) =>
    assertReadyForDowngrade(
      { clock: realClock, cluster: { applicationSettings: async () => [{ nodeId: 1, values }] } },
      backup('1.8.1'),
      [{ ...member('1.7.12'), id: 1 }],
    );
  await expect(join({})).rejects.toThrow('experimental-enable-vqueues');
  await expect(join({ 'experimental-enable-vqueues': 'true' })).resolves.toBeUndefined();
});
