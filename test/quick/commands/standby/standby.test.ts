import { expect, test } from 'vitest';
import { draftFailover, draftSwitchover } from '../../../../src/commands/standby/draft.ts';
import { planText } from '../../../../src/commands/standby/text.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { judgeStandby, type StandbyObservation } from '../../../../src/core/restate/standby/standbyHealth.ts';
import { CHAINS, NODES } from '../../../../src/core/restate/values.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { listStandbyMetrics } from '../../../../src/engines/restate/standby/metrics.ts';
import { observeArchive } from '../../../../src/engines/restate/standby/observe.ts';
import { findFailoverProducers } from '../../../../src/engines/restate/standby/producers.ts';
import { stopProduction } from '../../../../src/engines/restate/standby/stopProduction.ts';
import { findSubscriptions } from '../../../../src/engines/restate/standby/subscriptions.ts';
import { writePromotion } from '../../../../src/repository/restate/bases/promotions.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { realClock } from '../../../support/realClock.ts';
import { clusterRegisters } from '../../../support/restate/lostCluster.ts';
import { SampleArchive } from '../../../support/restate/sampleArchive.ts';
import { registersOfThree } from '../../../support/restate/standingCluster.ts';

const outbox = { enqueued: -1, received: -1, alsoReceived: [] };
const cut = { at: 100_000, newestAt: 100_000, logs: [0, 1].map((logId) => ({ logId, end: 20n, outbox })) };
const source = { fingerprint: '7', history: 1, base: { id: '0'.repeat(26), at: 0 } };
const state = { schemaVersion: 1, phase: 'following', fingerprint: '8', source, cut } as const;
const partition = { id: 0, end: 20n, replicas: 2, unapplied: 0, isWritable: true, hasDiverged: false };
const HEALTHY: StandbyObservation = {
  state,
  now: 101_000,
  nodes: [{ name: 'b1', isReachable: true }],
  partitions: [partition],
  archive: { until: 100_500 },
  fit: { problems: [], differences: [] },
};
const NO_CONSENT = { life: { signs: [], marks: {} }, isFenced: false, acceptsLoss: false };
const PRODUCTION = { file: 'production.yaml', isSealed: false, problems: [] };

function toEvidence(changes: Partial<StandbyObservation>, obstacles: string[] = []) {
  const loss = { at: cut.at, newestAt: cut.at, records: 0, calls: [], setBack: 0 };
  const preview = { cut, loss, services: { removed: [] }, obstacles };
  return {
    observation: { ...HEALTHY, ...changes },
    preview,
    cluster: { id: '7', name: 'lab' },
    plannedAt: 1,
    takesSnapshots: true,
    isSigned: true,
  };
}

test.each([
  [[], {}],
  [['productionSilent'], { now: 200_000 }],
  [['standbyBehind'], { now: 200_000, archive: { until: 200_000 } }],
  [['repositoryFailing'], { now: 200_000, archive: { failure: 'Timeout.' } }],
  [['standbyDegraded'], { partitions: [{ ...partition, replicas: null }] }],
  [['seedAgain'], { partitions: [{ ...partition, hasDiverged: true }] }],
  [['seedAgain'], { fit: { outgrown: 'Older.', problems: [], differences: [] } }],
  [['standbyUnfit'], { fit: { problems: ['No key.'], differences: [] } }],
  [[], { fit: { problems: [], differences: ['Fewer copies.'] } }],
])('reports exactly the alarms %j', (kinds, changes) => {
  expect(judgeStandby({ ...HEALTHY, ...changes }).map(({ kind }) => kind)).toEqual(kinds);
});

test.each(['answers', 'archive', 'rejects', 'unknown'] as const)(
  'the sign of life "%s" requires the fence',
  (sign) => {
    const request = {
      ...NO_CONSENT,
      life: sign === 'unknown' ? undefined : { signs: [{ fingerprint: '7', sign }], marks: {} },
    };
    expect(draftFailover(toEvidence({}), { ...request, acceptsLoss: true })).toMatchObject({
      decision: 'refuse',
      needs: ['--production-fenced'],
    });
    expect(draftFailover(toEvidence({}), { ...request, isFenced: true }).decision).toBe('apply');
  },
);

test('a standby that cannot catch up needs a consent, and allows no switchover', () => {
  for (const evidence of [
    toEvidence({ archive: { outdated: 'New history.' } }),
    toEvidence({}, ['Damage.']),
    toEvidence({ fit: { outgrown: 'Older.', problems: [], differences: [] } }),
  ]) {
    expect(draftFailover(evidence, NO_CONSENT)).toMatchObject({
      decision: 'refuse',
      needs: ['--accept-loss cluster'],
    });
    expect(draftSwitchover(evidence, PRODUCTION).decision).toBe('refuse');
  }
});

test.each([{ hasDiverged: true }, { isWritable: false }, { replicas: 0 }])(
  'no consent promotes a partition with %j',
  (change) => {
    const evidence = toEvidence({ partitions: [{ ...partition, ...change }] });
    expect(draftFailover(evidence, { life: undefined, isFenced: true, acceptsLoss: true }).decision).toBe(
      'refuse',
    );
    expect(draftSwitchover(evidence, PRODUCTION).decision).toBe('refuse');
  },
);

test.each([
  ['seems to be behind', 'apply', { now: 200_000, archive: { until: 200_000 } }],
  ['cannot read the repository', 'apply', { archive: { failure: 'Timeout.' } }],
  ['has lost a spare node', 'apply', { nodes: [{ name: 'b2', isReachable: false }] }],
  ['cannot continue the archive', 'refuse', { archive: { outdated: 'New history.' } }],
  ['has been replaced', 'refuse', { archive: { outdated: 'Replaced.', replacedBy: '9' } }],
  ['has diverged', 'refuse', { partitions: [{ ...partition, hasDiverged: true }] }],
])(
  'after the permanent seal, a switchover to a standby that %s is decided as "%s"',
  (_, decision, changes) => {
    const evidence = toEvidence({ ...changes, switchover: { production: 'production.yaml', sealedAt: 1 } });
    expect(draftSwitchover(evidence, { ...PRODUCTION, isSealed: true }).decision).toBe(decision);
    expect(draftSwitchover(evidence, PRODUCTION).decision).toBe('refuse');
  },
);

test('after the permanent seal, a damaged archive matters only if the standby may lack records', () => {
  const decide = (sealedAt) =>
    draftSwitchover(toEvidence({ switchover: { production: 'production.yaml', sealedAt } }, ['Damage.']), {
      ...PRODUCTION,
      isSealed: true,
    }).decision;
  expect([decide(1), decide(undefined)]).toEqual(['apply', 'refuse']);
});

test('a switchover does not promise to lose nothing if the archive has grown since the permanent seal', () => {
  const evidence = toEvidence({ switchover: { production: 'production.yaml', sealedAt: 1 } });
  const longer = { ...cut, logs: cut.logs.map((log) => ({ ...log, end: 21n })) };
  for (const changes of [{ cut: longer }, { loss: { ...evidence.preview.loss, records: 1 } }]) {
    const preview = { ...evidence.preview, ...changes };
    expect(draftSwitchover({ ...evidence, preview }, { ...PRODUCTION, isSealed: true }).decision).toBe(
      'refuse',
    );
  }
});

test('a failover shows missing settings and fewer copies, and is not refused for them', () => {
  const evidence = toEvidence({ fit: { problems: ['No key.'], differences: ['Fewer copies.'] } });
  expect(draftFailover(evidence, NO_CONSENT)).toMatchObject({
    decision: 'apply',
    problems: ['No key.', 'Fewer copies.'],
  });
  expect(draftSwitchover(evidence, PRODUCTION).problems).toEqual(['Fewer copies.']);
});

test('a standby is out of date after a prune, a new history, and another promotion', async () => {
  const sample = await SampleArchive.filled();
  const observe = () => observeArchive(sample.sets(), state);
  expect(await observe()).toEqual({ until: 101 });
  await sample.prune(80);
  expect((await observe()).outdated).toContain('expired');
  await sample.addHistory(2, 200, 11n);
  expect((await observe()).outdated).toContain('history 2');
  for (const successor of ['9', '8'])
    await writePromotion(sample.repository, { fingerprint: '7', successor, promotedAt: 1 });
  expect((await observe()).replacedBy).toBe('9');
});

test('the lag is absent before the first cut, and grows while nothing is stored', () => {
  const read = (status: object, name: string) =>
    listStandbyMetrics(
      { records: 0, failures: 0, isPromoted: false, alarms: new Alarms(() => {}), ...status },
      61_000,
    ).find((one) => one.name === `vlog_dr_standby_${name}`)?.samples[0]?.value;
  expect([read({}, 'lag_seconds'), read({ storedUntil: 1_000 }, 'lag_seconds')]).toEqual([undefined, 60]);
  expect([
    read({ storedUntil: 1 }, 'ready'),
    read({ storedUntil: 1, observation: HEALTHY }, 'ready'),
  ]).toEqual([0, 1]);
});

test('the plan of a promotion states the age of the archive', () => {
  const draft = draftFailover(toEvidence({ now: 400_500 }), NO_CONSENT);
  expect(draft.archiveAgeMs).toBe(300_000);
  expect(planText({ ...draft, planId: '0', actions: [] })).toMatch(
    /The archive ended 5 min.* before this plan/,
  );
});

test('a cut that is far before the end of the archive needs a consent', () => {
  const evidence = toEvidence({});
  Object.assign(evidence.preview.loss, { archivedUntil: cut.at + 60_000 });
  expect(draftFailover(evidence, NO_CONSENT).needs).toEqual(['--accept-loss cluster']);
});

test('a switchover does not pause production if a failover has already fixed the cut', async () => {
  const holding = (bytes: Uint8Array) => ({ registers: { get: async () => ({ version: 1, bytes }) } });
  const standby = {
    cluster: holding(Buffer.from(toJson({ ...state, phase: 'final' }))),
    reporter: silentReporter,
  };
  const production = { cluster: holding(clusterRegisters(7n).get(CHAINS).bytes), clock: realClock };
  await expect(stopProduction(standby, production)).rejects.toMatchObject({ code: 'E_STANDBY' });
});

test('a failover needs a consent for older nodes, and another for producers', () => {
  const evidence = toEvidence({ fit: { older: 'Older.', problems: ['Older.'], differences: [] } });
  const ingestion = { producers: [{ id: 'a', offset: 3n }], isComplete: true };
  expect(draftFailover(evidence, { ...NO_CONSENT, ingestion, acceptsLoss: true })).toMatchObject({
    decision: 'refuse',
    needs: ['--accept-loss cluster', '--producers-stopped'],
    given: ['--accept-loss cluster'],
  });
});

test.each([
  ['1.8.1', ['--producers-stopped']],
  ['1.7.12', []],
])('a failover on %s without a finished search for producers needs %j', async (version, needs) => {
  const nodes = Buffer.from(registersOfThree().get(NODES).bytes).toString();
  const bytes = Buffer.from(nodes.replaceAll('"binary_version":null', `"binary_version":"${version}"`));
  const cluster = {
    registers: { get: async (key: string) => (key === NODES ? { version: 1, bytes } : undefined) },
  };
  const ingestion = await findFailoverProducers({ cluster }, { ...state, hasNewEvents: false }, false);
  const consents = draftFailover(toEvidence({}), { ...NO_CONSENT, ingestion }).needs;
  expect(consents.filter((flag) => flag.includes('producers'))).toEqual(needs);
});

test('a failover says that it cannot pause subscriptions that are in an unknown encoding', async () => {
  const cluster = { registers: { get: async () => ({ version: 1, bytes: Uint8Array.of(8, 1) }) } };
  const subscriptions = await findSubscriptions({ cluster }, state, false);
  const { assumptions } = draftFailover(toEvidence({}), { ...NO_CONSENT, subscriptions });
  expect(assumptions.join()).toContain('subscriptions cannot be paused');
});
