import { expect, test } from 'vitest';
import { rebuildRegisters } from '../../../../../src/commands/rebuild-metastore/restate/command.ts';
import { openPlanTarget } from '../../../../../src/commands/shared/planTarget.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import type { RegisterSet } from '../../../../../src/core/registerSet.ts';
import { CHAINS } from '../../../../../src/core/restate/values.ts';
import { encodeChains } from '../../../../../src/engines/restate/format/encode.ts';
import { writePromotion } from '../../../../../src/repository/restate/bases/promotions.ts';
import { silentReporter } from '../../../../../src/system/ports.ts';
import { realClock } from '../../../../support/realClock.ts';
import { FINGERPRINT, REPLICATION, segment } from '../../../../support/restate/evidence.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';
import { addBranch } from '../../../../support/restate/sampleBranches.ts';
import { registersOfThree, standingCluster } from '../../../../support/restate/standingCluster.ts';

const PLANNED = 'the rebuild was planned';

const context = { clock: realClock, reporter: silentReporter };

/** Connects to nodes that have lost their metadata store, and that hold these registers in memory. */
function connect(setup: SampleArchive, registers: RegisterSet) {
  return {
    ...context,
    engine: 'restate',
    cluster: standingCluster({ held: { 1: [], 2: [], 3: [] }, tail: 1n, store: 'lost', registers }),
    name: 'lab',
    fingerprint: FINGERPRINT,
    config: { file: 'east.yaml' },
    backups: setup.sets(),
    processControl: { controlledBy: 'operator', locations: [] },
  };
}

/** Runs the command up to the point where it has a plan. */
function rebuild(setup: SampleArchive, registers = registersOfThree(), usesBackup = true, overrides = {}) {
  const app = {
    ...context,
    absolute: (path: string) => path,
    planTarget: () => ({
      nameMetaStore: () => 'the store',
      assertChangeable: async () => {},
      compareConfig: async () => ({ warnings: [] }),
    }),
    out: {
      result: (plan: object) => {
        throw Object.assign(new Error(PLANNED), { plan });
      },
    },
  };
  const absent = () => undefined;
  const options = {
    ...{ refuse: absent, text: absent, parsed: absent, count: absent, texts: () => [], list: () => [] },
    flag: (name: string) => name === 'backup' && usesBackup,
  };
  return rebuildRegisters(app, { ...connect(setup, registers), ...overrides }, options, {
    command: 'rebuild-metastore',
  });
}

function sealed(permanent: boolean) {
  const logs = new Map([
    [0, [segment(0, 0, 1n), { kind: 'sealed', index: 0, base: 1n, permanent } as const]],
  ]);
  const bytes = encodeChains({ version: 7, logs, defaultReplication: REPLICATION });
  return new Map([...registersOfThree(), [CHAINS, { version: 7, bytes }]]);
}

async function replaceCluster(): Promise<SampleArchive> {
  const setup = new SampleArchive(undefined, FINGERPRINT);
  const branch = { fingerprint: 8n, replaces: FINGERPRINT, restoredAt: 200 };
  await addBranch(setup.repository, branch, { isBackedUp: false });
  return setup;
}

test('a rebuild refuses a production that a switchover has sealed, but not one with an ordinary seal', async () => {
  const setup = new SampleArchive(undefined, FINGERPRINT);
  await expect(rebuild(setup, sealed(false))).rejects.toThrow(PLANNED);
  await expect(rebuild(setup, sealed(true))).rejects.toMatchObject({
    code: 'E_WRONG_CLUSTER',
    message: expect.stringContaining('A switchover has sealed'),
  });
});

test('a rebuild refuses a production that a standby has replaced', async () => {
  const setup = await replaceCluster();
  await writePromotion(setup.repository, {
    fingerprint: String(FINGERPRINT),
    successor: '8',
    promotedAt: 200,
  });
  for (const usesBackup of [true, false])
    await expect(rebuild(setup, undefined, usesBackup)).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
});

test('a rebuild refuses to revive a cluster that a restore has replaced, unless the backups are set aside', async () => {
  const setup = await replaceCluster();
  await expect(rebuild(setup, new Map())).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
  await expect(rebuild(setup, new Map(), false)).rejects.toThrow(PLANNED);
});

test('a rebuild that was planned earlier is refused once the cluster has been replaced', async () => {
  const connection = connect(await replaceCluster(), new Map());
  const saved = { plan: { kind: 'rebuild-registers' }, evidence: { useRepository: true } };
  await expect(openPlanTarget({}, connection, {}).assertChangeable(saved)).rejects.toMatchObject({
    code: 'E_WRONG_CLUSTER',
  });
});

test('a rebuild accepts a cluster that still runs beside a rehearsal', async () => {
  await expect(rebuild(await replaceCluster())).rejects.toThrow(PLANNED);
});

async function promote(setup: SampleArchive): Promise<SampleArchive> {
  await writePromotion(setup.repository, {
    fingerprint: String(FINGERPRINT),
    successor: '8',
    promotedAt: 200,
  });
  return setup;
}

test('a rebuild refuses a production whose promoted standby has no backup yet', async () => {
  const setup = await promote(new SampleArchive(undefined, FINGERPRINT));
  await expect(rebuild(setup)).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
});

test('a rebuild finds the replacement even if the configuration has no fingerprint', async () => {
  const setup = await promote(await replaceCluster());
  await expect(rebuild(setup, undefined, true, { fingerprint: undefined })).rejects.toMatchObject({
    code: 'E_WRONG_CLUSTER',
  });
});

test('a plan says so if it could not check for a replacement', async () => {
  const setup = new SampleArchive(undefined, FINGERPRINT);
  const findDoubt = async (overrides = {}) => {
    const { plan } = await rebuild(setup, undefined, false, overrides).catch((error) => error);
    return plan.assumptions.find((one: string) => one.includes('has replaced this cluster'));
  };
  expect(await findDoubt({ backups: undefined })).toMatch(/no repository is configured.*same deployments/);
  expect(await findDoubt()).toContain('has no backup of it');
  await setup.addSet(1, 'store', 'lab');
  expect(await findDoubt()).toBeUndefined();
  setup.repository.list = () => {
    throw new PortError('unavailable', { subject: 'repository', message: 'no reply' });
  };
  expect(await findDoubt()).toMatch(/cannot be read.*no reply/);
});
