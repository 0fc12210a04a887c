import { describe, expect, test } from 'vitest';
import { describeOnlyCopy } from '../../../../../src/commands/rebuild-metastore/restate/onlyCopies.ts';
import { servicesSteps } from '../../../../../src/commands/rebuild-metastore/restate/services.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../../../src/core/registerSet.ts';
import {
  describeIgnored,
  describeRecovered,
} from '../../../../../src/core/restate/application/recoveredServices.ts';
import { PARTITIONS, SCHEMA, WITHHELD_SCHEMA } from '../../../../../src/core/restate/values.ts';
import { encodePartitionTable } from '../../../../../src/engines/restate/format/encode.ts';
import { encodeFlexbuffers } from '../../../../../src/engines/restate/format/flexbuffers.ts';
import { listWithoutJsonSchemas } from '../../../../../src/engines/restate/format/jsonSchemas.ts';
import { mergeRuleBooks } from '../../../../../src/engines/restate/format/mergeServices.ts';
import { emptySchema } from '../../../../../src/engines/restate/format/schemaRegister.ts';
import { listDeployments } from '../../../../../src/engines/restate/format/services.ts';
import { listSubscriptions } from '../../../../../src/engines/restate/format/subscriptions.ts';
import { completeJsonSchemas } from '../../../../../src/engines/restate/observe/backedUpSchemas.ts';
import { findIgnoredRegisters } from '../../../../../src/engines/restate/observe/ignoredServices.ts';
import { runSteps } from '../../../../../src/plans/steps.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { FINGERPRINT } from '../../../../support/restate/evidence.ts';
import { clusterRegisters, runningCluster } from '../../../../support/restate/lostCluster.ts';
import { recordedSchema } from '../../../../support/restate/recordedSchemas.ts';

const NOW_SECONDS = 1_800_000_000;
const clock = { now: () => NOW_SECONDS * 1_000, sleep: async () => {} };
const LOGGED_AT = 50;
const DISCARD = ['--accept-loss deployments'];

/** Releases of one service, each with the time of its registration. */
function schema(version: number, releases: Record<string, number> = {}, name = 'shop') {
  const deployments = Object.entries(releases).map(([id, at], index) => ({
    id,
    created_at: BigInt(at),
    services: [{ name, revision: BigInt(index + 1) }],
  }));
  return { ...emptySchema(version), deployments_v2: deployments };
}

const toRegister = (contents): RegisterValue => ({
  version: Number(contents.version),
  bytes: encodeFlexbuffers(contents),
});

/** A rebuilt cluster whose only partition has applied version 5, and has an invocation that is pinned to `b`. */
function setUp(stored: object | undefined, logged = [schema(4, { a: 10 }), schema(5, { a: 10, b: 20 })]) {
  const table = { version: NOW_SECONDS, partitions: [{ id: 0, logId: 0, from: 0n, to: 9n }] };
  const store = new Map(clusterRegisters(FINGERPRINT));
  store.set(PARTITIONS, { version: table.version, bytes: encodePartitionTable(table) });
  if (stored) store.set(SCHEMA, toRegister(stored));
  const replicas = [{ partitionId: 0, leads: true, schemaVersion: 5 }];
  const records = logged.map((one) => ({
    createdAt: LOGGED_AT,
    body: encodeFlexbuffers({ command: { UpsertSchema: { schema: one } } }),
  }));
  const list = () => (store.has(SCHEMA) ? listDeployments(store.get(SCHEMA)) : []);
  const cluster = {
    ...runningCluster(store),
    replicas: async () => replicas,
    records: { read: async () => ({ records }) },
    queryApplication: async (sql: string) =>
      sql.includes('sys_deployment') ? list() : [{ pinned_deployment_id: 'b' }],
    registers: {
      readAll: async () => new Map(store),
      versions: async () => new Map([...store].map(([key, { version }]) => [key, version])),
      remove: async (key: string) => void store.delete(key),
      async compareAndSet(key: string, expected: number | undefined, value: RegisterValue) {
        if (store.get(key)?.version !== expected) return { outcome: 'conflict', current: store.get(key) };
        store.set(key, value);
        return { outcome: 'installed' };
      },
    },
  };
  const findIgnored = (registers = store) =>
    findIgnoredRegisters(cluster, { store: { state: 'serves', registers }, evidence: { replicas } });
  /** Runs the steps. `aroundWrite` receives the second one. */
  const recover = async (aroundWrite = (write) => write(), given: string[] = [], lost = []) => {
    const files: RegisterSet[] = [];
    const { steps, result } = servicesSteps(
      (input) => input,
      () => [{ logId: '0', writable: true }],
    );
    await runSteps(steps, {
      cluster,
      clock,
      plan: {
        registers: [...store.keys()].map((key) => ({ key })),
        nodes: [],
        logs: [{ loss: { lost } }],
        unknowns: [],
        given,
        ignoredRegisters: await findIgnored(),
      },
      extra: { dataDirs: [] },
      processControl: { locations: [] },
      keep: { save: async (_, set) => String(files.push(set) - 1), load: async (name) => files[name] },
      journal: { step: (name, run) => (name === 'write the services' ? aroundWrite(run) : run()) },
    });
    const revisions = list().map(({ id, services }) => `${id}${services[0].revision}`);
    return { ...result()[0], version: store.get(SCHEMA)?.version, revisions: revisions.join(' ') };
  };
  return { cluster, store, replicas, findIgnored, recover };
}

describe('a rebuild', () => {
  test.each([
    ['has no deployments', undefined, 'recovered', 'a1 b2'],
    ['has an earlier version', schema(4, { a: 10 }), 'recovered', 'a1 b2'],
    ['has a release that was later removed', schema(4, { a: 10, b: 20, c: 30 }), 'recovered', 'a1 b2'],
    ['has a release that the partitions ignored', schema(1, { c: 90 }), 'merged', 'b2 c3'],
    ['has reached their version with other releases', schema(5, { c: 90 }), 'merged', 'b2 c3'],
  ])(
    'writes the deployments above those of the partitions if the store %s',
    async (_, stored, outcome, revisions) => {
      const { findIgnored, recover } = setUp(stored);
      expect(await findIgnored()).toMatchObject([{ key: SCHEMA, applied: 5 }]);
      expect(await recover()).toMatchObject({ outcome, revisions, version: NOW_SECONDS });
      expect(await findIgnored()).toEqual([]);
    },
  );

  test('does not send new calls to an earlier release because an invocation is pinned to it', async () => {
    const { recover } = setUp(schema(1, { d: 90 }, 'mail'), [schema(5, { a: 10, b: 20, c: 30 })]);
    expect(await recover()).toMatchObject({ outcome: 'merged', revisions: 'b2 c3 d1', leftOut: ['a'] });
  });

  test.each([
    ['that the store has paused', 'paused-by-vlog-dr.events', [], true],
    ['that the store lacks, after a loss', undefined, [{ from: 5n }], true],
    ['that the store lacks, without a loss', undefined, [], false],
    ['that the operator has already resumed', 'events', [{ from: 5n }], false],
  ])('decides whether to pause a recovered subscription %s', async (_, inStore, lost, isPaused) => {
    const withSubscription = (contents, cluster) => ({
      ...contents,
      subscriptions: cluster ? [['s', { id: 's', source: { Kafka: { cluster, topic: 'orders' } } }]] : [],
    });
    const logged = withSubscription(schema(5, { a: 10, b: 20 }), 'events');
    const { recover, store } = setUp(withSubscription(schema(4, { a: 10 }), inStore), [logged]);
    expect(await recover(undefined, [], lost)).toMatchObject({ outcome: 'recovered' });
    expect(listSubscriptions(store.get(SCHEMA).bytes)).toMatchObject([{ isPaused }]);
  });

  test('leaves the deployments alone if the partitions use them', async () => {
    expect(await setUp(schema(5, { a: 10, b: 20 })).recover()).toMatchObject({
      outcome: 'current',
      version: 5,
    });
  });

  test('does not bring back a version that the partitions have replaced', async () => {
    const { recover } = setUp(undefined, [schema(4, { a: 10 })]);
    expect(await recover(undefined, DISCARD)).toMatchObject({
      outcome: 'lost',
      revisions: '',
      version: NOW_SECONDS,
    });
  });

  test.each([[[]], [['--accept-loss rules', '--accept-loss 0']]])(
    'leaves the partitions their only copy of the deployments if the consents are %j',
    async (given) => {
      const { recover, findIgnored } = setUp(schema(4, { a: 10 }), []);
      expect(await recover(undefined, given)).toMatchObject({
        outcome: 'unchecked',
        isOnlyCopy: true,
        version: 4,
      });
      expect(await findIgnored()).toMatchObject([{ key: SCHEMA }]);
    },
  );

  test('writes nothing while the logs cannot be read', async () => {
    const { cluster, recover } = setUp(undefined);
    cluster.records.read = () =>
      Promise.reject(new PortError('unavailable', { subject: 'n1', message: 'no reply' }));
    expect(await recover()).toMatchObject({ outcome: 'unchecked', version: undefined });
  });

  test('still reports a loss if it is resumed after its write', async () => {
    expect(await setUp(undefined, []).recover((write) => write().then(write), DISCARD)).toMatchObject({
      outcome: 'lost',
    });
  });

  test('keeps a release that is registered just before its write', async () => {
    const { store, recover } = setUp(undefined);
    const result = await recover((write) => {
      store.set(SCHEMA, toRegister(schema(1, { c: 90 })));
      return write();
    });
    expect(result).toMatchObject({ outcome: 'merged', revisions: 'b2 c3', leftOut: ['a'] });
  });
});

describe('the withheld deployments of a backup', () => {
  const OLD = schema(4, { a: 10 });
  const CURRENT = schema(5, { a: 10, b: 20 });

  function withhold(backedUp: object, stored?: object, logged?: object[]) {
    const world = setUp(stored, logged);
    world.store.set(WITHHELD_SCHEMA, toRegister(backedUp));
    return world;
  }

  test('stay withheld if the partitions have none of them, because those may be another cluster’s', async () => {
    const { recover, store } = withhold(schema(2, { own: 5 }));
    const result = await recover();
    expect(result).toMatchObject({ outcome: 'unchecked', isWithheld: true, unrelated: [''] });
    expect(store.has(SCHEMA)).toBe(false);
    expect(describeOnlyCopy(result)).toContain('--accept-loss deployments');
    expect(await recover(undefined, DISCARD)).toMatchObject({ outcome: 'recovered', revisions: 'a1 b2' });
  });

  test.each([
    ['are current, and the logs were trimmed', CURRENT, undefined, [], 'current', 'a1 b2'],
    ['are current, and the store has earlier ones', CURRENT, OLD, [], 'current', 'a1 b2'],
    ['are outdated', OLD, undefined, undefined, 'recovered', 'a1 b2'],
    [
      'are current, and a release was registered meanwhile',
      CURRENT,
      schema(1, { c: 90 }),
      [],
      'merged',
      'a1 b2 c3',
    ],
    ['were overtaken by a later release', OLD, schema(5, { c: 90 }), [schema(5, { c: 90 })], 'lost', 'a1 c2'],
    ['were left behind by a killed run', OLD, schema(2_000_000, { b: 20 }), [], 'current', 'b1'],
  ])('are resolved without a consent if they %s', async (_, backedUp, stored, logged, outcome, revisions) => {
    const { recover, findIgnored } = withhold(backedUp, stored, logged);
    expect(await findIgnored()).toMatchObject([{ key: SCHEMA, isWithheld: true }]);
    expect(await recover()).toMatchObject({ outcome, revisions, version: NOW_SECONDS });
    expect(await findIgnored()).toEqual([]);
  });

  test('stay withheld if they are outdated and no source has the later ones, until the operator accepts that', async () => {
    const { recover } = withhold(OLD, undefined, []);
    expect(await recover()).toMatchObject({ outcome: 'unchecked', isWithheld: true, version: undefined });
    expect(await recover(undefined, DISCARD)).toMatchObject({ outcome: 'lost', revisions: 'a1' });
  });

  test.each([
    ['another service', schema(5, { c: 90 }, 'mail'), 'a1 c1'],
    ['a release that was removed again', schema(5), 'a1'],
  ])("need a consent if %s has replaced the partitions' copy", async (_, stored, revisions) => {
    const { recover, store } = withhold(OLD, stored, [stored]);
    const kept = await recover();
    expect(kept).toMatchObject({
      outcome: 'unchecked',
      isWithheld: true,
      onlyInBackup: ['shop'],
      version: 5,
    });
    expect(store.has(WITHHELD_SCHEMA)).toBe(true);
    expect(describeOnlyCopy(kept)).toMatch(/new calls to shop go to .* may be outdated/);
    const released = await recover(undefined, DISCARD);
    expect(released).toMatchObject({ outcome: 'lost', revisions });
    expect(describeRecovered(released).join(' ')).toMatch(/New calls to shop go to .* may be outdated/);
  });

  test('need that consent even if the partitions are one registration behind the store', async () => {
    const { recover } = withhold(OLD, schema(6, { c: 90, d: 95 }, 'mail'), [schema(5, { c: 90 }, 'mail')]);
    expect(await recover()).toMatchObject({ outcome: 'unchecked', onlyInBackup: ['shop'] });
  });

  test("are reported with a doubt once registrations have reached the partitions' version", async () => {
    const describeAt = async (version: number) =>
      (await withhold(OLD, schema(version, { c: 90 })).findIgnored()).map(describeIgnored).join(' ');
    expect(await describeAt(4)).not.toContain('may have replaced');
    expect(await describeAt(5)).toContain('may have replaced');
  });

  test('come into force if the partitions have no copy, as on Restate 1.6', async () => {
    const { recover, replicas } = withhold(OLD, undefined, []);
    replicas[0].schemaVersion = undefined;
    expect(await recover()).toMatchObject({ outcome: 'current', revisions: 'a1' });
  });
});

test('a registration during an assessment is not taken for an ignored register', async () => {
  const { store, findIgnored } = setUp(schema(5, { a: 10, b: 20 }));
  expect(await findIgnored(new Map([...store, [SCHEMA, toRegister(schema(4))]]))).toEqual([]);
});

test('a merge takes the later rule of each pattern, and makes the leaders reload those of the store', () => {
  const rule = (at: bigint, version = 1n) => ({ version, last_modified: at });
  const stored = { rules: { same: rule(1n), newer: rule(9n), older: rule(1n), added: rule(9n) } };
  const applied = { rules: { same: rule(1n), newer: rule(5n), older: rule(5n), enforced: rule(5n) } };
  expect(mergeRuleBooks(stored, applied, 70).rules).toEqual({
    ...applied.rules,
    newer: rule(9n, 70n),
    added: rule(9n, 70n),
  });
});

test.each([0, 1, 3, 5, 6, 7])(
  'JSON schemas are found among many backups if backup %i is damaged',
  async (damaged) => {
    const repository = new MemoryRepository();
    const backups = new SetBackups({ repository, clock, writtenBy: 'test' });
    const owner = { name: 'lab', fingerprint: FINGERPRINT };
    for (const version of [2, 3, 4, 5, 6, 7, 8, 9]) {
      const value = version === 4 ? recordedSchema('flexbuffers', 'stored') : toRegister(schema(version));
      await backups.write(owner, new Map([[SCHEMA, value]]), 'store');
    }
    await repository.put((await backups.list(FINGERPRINT))[damaged].key, Buffer.from('damaged'));
    const completed = await completeJsonSchemas(
      { ...owner, backups },
      recordedSchema('flexbuffers', 'logged'),
    );
    expect(listWithoutJsonSchemas(completed)).toEqual([]);
  },
);
