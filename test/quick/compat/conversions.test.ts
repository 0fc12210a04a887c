import { expect, test } from 'vitest';
import { upgradePlaybook } from '../../../src/guide/earlierPlaybooks.ts';
import { upgradeDamageLists } from '../../../src/log/wire/earlierReplies.ts';
import { upgradePlan, upgradeStepResult } from '../../../src/verbs/earlierPlans.ts';

/** Cases that the recorded fixtures do not contain. */

test('converts a list of damaged positions to ascending ranges, and leaves existing ranges unchanged', () => {
  const text = upgradeDamageLists('{"state":{"corrupt":["9","3","4"]}}');
  expect(JSON.parse(text).state.corrupt).toEqual([
    { from: '3', to: '5' },
    { from: '9', to: '10' },
  ]);
  expect(upgradeDamageLists(text)).toBe(text);
});

test('uses the chain that was planned after the fence when an old install step has no result', () => {
  const logs = ['a', 'b'].map((logId) => ({ logId, chain: { logId } }));
  const results = new Map([
    ['observe behind the fence', { logs }],
    ['log b: install', undefined],
  ]);
  expect(upgradeStepResult('log b: install', results, {})).toEqual({ logId: 'b' });
});

test('adds the plan to the result of an old Restate `keep` step, which holds only a file name', () => {
  const plan = { kind: 'rebuild-registers' };
  expect(upgradeStepResult('keep', new Map([['keep', 'registers.json']]), plan)).toEqual({
    plan,
    keptAs: 'registers.json',
  });
});

test('marks an old rebuild plan that found a fork as obsolete, and names the other side of the fork', () => {
  const logs = [{ logId: '1', otherSides: [{ logletId: 'X', servers: ['s1'] }] }];
  const upgraded = upgradePlan({ kind: 'rebuild-metastore', servers: [{ state: 'foreign' }], logs });
  expect(upgraded?.obsolete?.reason).toContain('loglet X of log 1 on s1');
  expect(upgraded?.plan).toMatchObject({ servers: [{ state: 'other cluster' }], logs: [{ sides: [] }] });
});

test('adds LOG_STUCK_SEALED to a LOG_NOT_WRITABLE condition only if the Restate playbook uses old codes', () => {
  const withCodes = (...finding: string[]) => ({ drivers: ['restate'], steps: [{ when: { finding } }] });
  expect(upgradePlaybook(withCodes('LOG_NOT_WRITABLE'))).toEqual(withCodes('LOG_NOT_WRITABLE'));
  expect(upgradePlaybook(withCodes('LOG_NOT_WRITABLE', 'NODES_SILENT'))).toEqual(
    withCodes('LOG_NOT_WRITABLE', 'LOG_STUCK_SEALED', 'SERVER_UNREACHABLE'),
  );
});
