import { expect, test } from 'vitest';
import { typedIn } from '../../../src/cli/typed.ts';
import { forceNewClusterKind } from '../../../src/commands/force-new-cluster/plan.ts';
import type { ForceNewClusterPlan } from '../../../src/commands/force-new-cluster/schema.ts';
import { adviceText } from '../../../src/core/text.ts';
import type { PlannedHost } from '../../../src/engines/metastore/newCluster/schema.ts';

const NAMES = ['m1', 'm2', 'm3'];
const typed = typedIn(['force-new-cluster']);
const consent = { acceptLoss: [], acceptUnproven: [], oldMetaStoreDestroyed: false };

type Host = Omit<PlannedHost, 'name'> & { readonly member?: string };
const UNSEEN: Host = { state: 'not inspected', oldData: 'unexpected' };
const INTACT: Host = { state: 'old data', otherKeys: 1 };
const DAMAGED: Host = { state: 'old data' };
const EMPTY: Host = { state: 'empty' };
const VOTER: Host = { state: 'voter', member: 'serves' };
const LEADERLESS: Host = { ...INTACT, member: 'alone' };

function aPlan(start: string, hosts: readonly Host[], fields: object = {}): ForceNewClusterPlan {
  return {
    start,
    engine: 'etcd',
    decision: 'refuse',
    needs: ['--old-metastore-destroyed'],
    given: [],
    members: hosts.map(({ member = 'silent' }, index) => ({ name: NAMES[index], state: member })),
    hosts: NAMES.map((name) => ({ name, state: 'unchecked' })),
    hostStates: hosts.map((host, index) => ({ ...host, name: NAMES[index] })),
    survivors: [],
    rebuild: { consent, logs: [], servers: [] },
    ...fields,
  } as never;
}

function withLog(decision: string) {
  const needs = ['--accept-loss 1'];
  const logs = [{ logId: '1', decision, needs, problems: [], wouldSettle: [['s2'], ['s3']] }];
  return { needs, rebuild: { consent, logs, servers: [{ id: 's2', state: 'silent' }] } };
}

const stray = (risk: PlannedHost['risk']): Host[] => [VOTER, VOTER, { state: 'own cluster', risk }];
const SET_ASIDE = { needs: ['--set-aside m3'] };

test.each<[string, ForceNewClusterPlan, RegExp]>([
  [
    'uninspected hosts may have data',
    aPlan('empty', [UNSEEN, UNSEEN, EMPTY]),
    /--data-dir m1-copy --data-dir m2-copy`/,
  ],
  ['a majority is only stopped', aPlan('survivor', [INTACT, INTACT, EMPTY]), /^start m1 and m2 with/],
  [
    'a survivor needs one more member',
    aPlan('survivor', [LEADERLESS, { state: 'gone' }, EMPTY]),
    /^start m2 with/,
  ],
  [
    'a majority has no leader',
    aPlan('survivor', [LEADERLESS, LEADERLESS, EMPTY]),
    /m1 and m2 can reach each other/,
  ],
  ['a member is in use', aPlan('running', stray('in use'), SET_ASIDE), /^stop m3/],
  ["a member's data was not read", aPlan('running', stray('unread'), SET_ASIDE), /data of m3 readable/],
  ['a member has keys of its own', aPlan('running', stray('unique keys'), SET_ASIDE), /^save the keys .* m3/],
  [
    'LogServers may return',
    aPlan('survivor', [INTACT, EMPTY, EMPTY], withLog('refuse')),
    /^bring back s2, or s3/,
  ],
])('leads to the way without loss, and names no consent, if %s', (_, plan, expected) => {
  const advice = forceNewClusterKind.wayWithoutLoss?.(plan, typed);
  expect(advice).toMatch(expected);
  expect(advice).not.toMatch(/--(apply|accept|old-metastore|set-aside)/);
});

test('does not ask again for a copy that the operator has passed', () => {
  const survivors = [{ origin: 'snapshot', name: '/m1.db', chosen: true }];
  const hosts: Host[] = [{ ...DAMAGED, risk: 'unread' }, EMPTY, EMPTY];
  const plan = aPlan('survivor', hosts, { survivors, needs: ['--set-aside m1'] });
  const command = typedIn(['force-new-cluster', '--snapshot', '/m1.db']);
  expect(forceNewClusterKind.wayWithoutLoss?.(plan, command)).toContain('--snapshot /m1.db --set-aside m1`');
});

const COPY = { survivors: [{ origin: 'data directory', name: '/m1-copy', chosen: true }] };

test.each<[string, ForceNewClusterPlan]>([
  ['a majority is damaged or empty', aPlan('survivor', [INTACT, DAMAGED, EMPTY])],
  ['the operator has passed a copy', aPlan('survivor', [UNSEEN, UNSEEN, UNSEEN], COPY)],
  [
    'the operator has declared members lost',
    aPlan('survivor', [INTACT, INTACT, INTACT], { replace: ['m2', 'm3'] }),
  ],
  [
    'an old member would join empty ones',
    aPlan('survivor', [INTACT, INTACT, { state: 'own cluster', member: 'serves' }]),
  ],
])('proposes the new cluster if %s', (_, plan) => {
  expect(forceNewClusterKind.wayWithoutLoss?.(plan, typed)).toBeUndefined();
  expect(adviceText(forceNewClusterKind.next?.(plan, typed) ?? '')).toBe(
    '`vlog-dr force-new-cluster --old-metastore-destroyed --apply`',
  );
});

test('does not accept the loss of a log that the plan leaves out', () => {
  const plan = aPlan('survivor', [INTACT, EMPTY, EMPTY], { ...withLog('left out'), decision: 'apply' });
  expect(adviceText(forceNewClusterKind.next?.(plan, typed) ?? '')).toBe(
    '`vlog-dr force-new-cluster --apply`',
  );
});
