import { describe, expect, test } from 'vitest';
import { nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import { draftRegisters } from '../../../../../src/commands/rebuild-metastore/restate/draft.ts';
import { observeForRebuild } from '../../../../../src/commands/rebuild-metastore/restate/observe.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { MAX_LAG_MS } from '../../../../../src/core/restate/restore/archiveReport.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { FINGERPRINT } from '../../../../support/restate/evidence.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';
import { exists, standingCluster } from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

/** The archive has the records up to LSN 100, and is complete until this time. */
const ARCHIVED_UNTIL = 101;
const ALONE = { 1: [exists(1n, 120n)] };

async function contextFor({ held = ALONE, lastRecordAt = ARCHIVED_UNTIL, hasBase = true, ...standing } = {}) {
  const sample = new SampleArchive(new MemoryRepository(), FINGERPRINT);
  await sample.addHistory(1, 0, 101n);
  if (hasBase) await sample.addBase(75);
  const cluster = standingCluster({ held, tail: held[1].at(-1).to + 1n, store: 'lost', ...standing });
  const read = async (_, { from }) => {
    if (lastRecordAt === 'unreadable')
      throw new PortError('unavailable', { subject: 'n1', message: 'not joined' });
    return { records: [{ offset: from, createdAt: lastRecordAt, body: new Uint8Array() }], next: from + 1n };
  };
  return {
    name: 'lab',
    fingerprint: FINGERPRINT,
    cluster: {
      ...cluster,
      records: { read },
      observeNode: async (address) => ({ address, answer: { kind: 'silent' } }),
    },
    processControl: { controlledBy: 'operator', locations: [] },
    backups: sample.sets(),
    clock: new VirtualClock(),
  };
}

async function isRestoreAdvised(situation) {
  const { findings } = await assessRestate(await contextFor(situation));
  return findings.some(({ code }) => code === 'RESTORE_ADVISED');
}

describe('when two of three nodes are missing', () => {
  test('assess advises to start them, and otherwise to restore', async () => {
    const assessment = await assessRestate(await contextFor());
    expect(assessment.next).toMatchObject({
      because: 'RESTORE_ADVISED',
      playbook: 'restate-most-nodes-lost',
    });
    expect(nextAfterAssess(assessment)).toMatch(/^start n2 and n3 with their data.*`vlog-dr empty-nodes`/);
  });

  test('the plan of a rebuild compares the two recoveries, and can still be applied', async () => {
    const stated = { nodes: [], lost: ['n2', 'n3'] };
    const extra = { useRepository: false, backups: [], dataDirs: [], stated };
    const observation = await observeForRebuild(await contextFor(), extra);
    const all = { has: () => true };
    const consent = { acceptLoss: all, acceptUnproven: all, lost: all, oldMetaStoreDestroyed: true };
    expect(draftRegisters({ command: 'rebuild-metastore', observation, stated, consent }).plan).toMatchObject(
      {
        decision: 'apply',
        restoreAdvised: { archivedUntil: ARCHIVED_UNTIL },
        problems: expect.arrayContaining([expect.stringContaining('restore the cluster from the archive')]),
      },
    );
  });

  test.each([
    ['the survivor has less than a minute of later work', { lastRecordAt: ARCHIVED_UNTIL + MAX_LAG_MS }],
    [
      'the archive has every record of a survivor that serves none',
      { held: { 1: [exists(1n, 100n)] }, lastRecordAt: 'unreadable' },
    ],
    [
      'the archive has the records that the survivor lacks',
      { held: { 1: [exists(1n, 50n), exists(90n, 120n)] }, lastRecordAt: ARCHIVED_UNTIL + 30_000 },
    ],
    ['the survivor has rebooted, and holds every later record', { waiting: [1], lastRecordAt: 'unreadable' }],
    [
      'the survivor has rebooted, and a rebuild would stop at its hole too',
      { waiting: [1], held: { 1: [exists(1n, 104n), exists(110n, 120n)] } },
    ],
    ['they have returned with empty disks', { held: { ...ALONE, 2: [], 3: [] }, waiting: [2, 3] }],
  ])('a restore is advised if %s', async (_, situation) => {
    expect(await isRestoreAdvised(situation)).toBe(true);
  });

  test.each([
    [
      'the survivor lacks a record that the archive lacks too, and has later work',
      { held: { 1: [exists(1n, 104n), exists(110n, 120n)] }, lastRecordAt: ARCHIVED_UNTIL + 30_000 },
    ],
    ['the survivor has much later work', { lastRecordAt: ARCHIVED_UNTIL + MAX_LAG_MS + 1 }],
    ['the later records of the survivor cannot be dated', { lastRecordAt: 'unreadable' }],
    ['the archive has no base', { hasBase: false }],
    [
      'one of them runs, although this machine cannot reach it',
      { signsOfLife: [{ nodeId: 2, sign: 'gossip' }] },
    ],
    ['one of them has returned with its records', { held: { ...ALONE, 2: ALONE[1] }, waiting: [2] }],
  ])('no restore is advised if %s', async (_, situation) => {
    expect(await isRestoreAdvised(situation)).toBe(false);
  });
});
