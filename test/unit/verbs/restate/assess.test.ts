import { describe, expect, test } from 'vitest';
import { toJson } from '../../../../src/core/codec/common.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { withheld } from '../../../../src/core/restate/atPoint.ts';
import type { NodeControl, RestateCluster } from '../../../../src/engines/restate/Cluster.ts';
import { SetBackups } from '../../../../src/repository/registerSets.ts';
import { assessmentPage } from '../../../../src/verbs/assess/page/page.ts';
import { assessRestate } from '../../../../src/verbs/assess/restate/assess.ts';
import { assessmentSchema } from '../../../../src/verbs/assess/result.ts';
import { examineRestate } from '../../../../src/verbs/doctor/restate.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { FINGERPRINT, REPLICATION } from '../../../support/restate/evidence.ts';
import {
  exists,
  registersOfThree,
  type Standing,
  standingCluster,
} from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;
const HELD = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };

async function assess(standing: Partial<Standing>, backups?: SetBackups) {
  const cluster = standingCluster({ held: HELD, tail: 10n, ...standing });
  const assessment = await assessRestate(
    { name: 'lab', cluster, processControl, ...(backups && { backups }) },
    new VirtualClock(),
  );
  // What `vlog-dr schema assess` promises.
  assessmentSchema.parse(JSON.parse(toJson(assessment)));
  return { ...assessment, assessment, codes: assessment.findings.map(({ code }) => code) };
}

describe('assess, of a Restate cluster', () => {
  test('all is well but that there is no backup, and no service', async () => {
    const { verdict, codes, logServers } = await assess({});
    expect(logServers.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
    expect(codes).toEqual(['BACKUP_MISSING', 'SERVICES_NONE', 'SNAPSHOT_REPOSITORY_NONE']);
    expect(verdict).toBe('attention');
  });

  test('nodes that are too slow to tell of their loglets raise no alarm', async () => {
    const slow = async () => {
      throw new PortError('unavailable', { subject: 'GetLogletInfo', message: 'too late' });
    };
    const cluster = { ...standingCluster({ held: HELD, tail: 10n }), copies: slow };
    const { findings } = await assessRestate({ name: 'lab', cluster, processControl }, new VirtualClock());
    expect(findings.filter(({ severity }) => severity === 'critical')).toEqual([]);
    const untold = { code: 'LOG_NOT_WRITABLE', next: nextCommand('assess') };
    expect(findings).toContainEqual(expect.objectContaining(untold));
  });

  test.each([
    ['stays before records of a lost node: a finding', { lost: 3 }, Infinity, [nextCommand('repair')]],
    ['gets past them in a moment: none', { lost: 3 }, 1_000, []],
    ['is slow where no node was lost: none', {}, Infinity, []],
  ])('a copy of a partition that %s', async (_, standing, caughtUpAfter, advice) => {
    const clock = new VirtualClock();
    const caughtUpAt = clock.now() + caughtUpAfter;
    const copy = { partitionId: 0, node: { id: 2, generation: 1 }, leads: false, appliedLsn: 4n };
    const replicas = async () => [{ ...copy, replay: clock.now() < caughtUpAt ? 'catching_up' : 'active' }];
    const cluster = { ...standingCluster({ held: HELD, tail: 10n, ...standing }), replicas };
    const { findings } = await assessRestate({ name: 'lab', cluster, processControl }, clock);
    const short = findings.filter(({ code }) => code === 'SEGMENT_UNDER_REPLICATED');
    expect(short.map(({ next }) => next)).toEqual(advice);
  });

  test('the store is lost: that comes first, and who remembers what it held', async () => {
    const { codes, logServers } = await assess({ store: 'lost' });
    expect(codes[0]).toBe('METASTORE_LOST');
    expect(logServers.every(({ node }) => Object.keys(node?.remembers ?? {}).length > 0)).toBe(true);
  });

  test.each([
    ['little', 'has little room left'],
    ['none', 'is full'],
  ] as const)('an etcd with %s room %s: `assess` and `doctor` say so', async (room, says) => {
    const { findings, next } = await assess({ room, state: 'sealed' });
    // What is stuck cannot be helped before there is room.
    expect(next === null).toBe(room === 'none');
    const filling = { code: 'METASTORE_FILLING', message: expect.stringContaining(says) };
    expect(findings).toContainEqual(expect.objectContaining(filling));
    const cluster = standingCluster({ held: HELD, tail: 10n, room });
    const checks = await examineRestate({ cluster, processControl, expected: { name: 'lab' } });
    expect(checks).toContainEqual(
      expect.objectContaining({ state: 'warning', detail: expect.stringContaining(says) }),
    );
  });

  test('two of three log-servers are silent: the log cannot be ended', async () => {
    const { codes, verdict } = await assess({ held: { 1: [exists(1n, 9n)] } });
    expect(codes).toContain('LOGLET_UNSEALABLE');
    expect(verdict).toBe('attention');
  });

  test('the page for others shows every finding, node, log and partition', async () => {
    const { assessment, codes } = await assess({ store: 'lost' });
    const page = assessmentPage(assessment);
    for (const word of [...codes, 'N1', 'n1', 'Log 0', 'nodes_config@7', 'Led by'])
      expect(page).toContain(word);
  });

  test('a log that was sealed and has no successor is stuck, and the next command finishes it', async () => {
    const { assessment } = await assess({ state: 'sealed' });
    const stuck = {
      code: 'LOG_STUCK_SEALED',
      playbook: 'restate-log-stuck',
      next: nextCommand('reconfigure', '0'),
    };
    expect(assessment.findings[0]).toMatchObject(stuck);
    expect(assessment.next?.command).toEqual(nextCommand('reconfigure', '0'));
  });

  test('a log that its new leader has sealed and not yet extended is well', async () => {
    const parts = {
      name: 'lab',
      cluster: standingCluster({ held: HELD, tail: 10n, state: 'sealed' }),
      processControl,
    };
    const clock = new VirtualClock();
    void clock.sleep(1_000).then(() => {
      parts.cluster = standingCluster({ held: HELD, tail: 10n });
    });
    const { logs } = await assessRestate(parts, clock);
    expect(logs).toMatchObject([{ writable: true }]);
  });

  test('slow looks find one thing under way, and then another: neither is an alarm', async () => {
    const clock = new VirtualClock();
    const well = standingCluster({ held: HELD, tail: 10n });
    const sealed = standingCluster({ held: HELD, tail: 10n, state: 'sealed' });
    const untold = async () => {
      throw new PortError('unavailable', { subject: 'GetLogletInfo', message: 'too late' });
    };
    const looks = [sealed.copies, untold];
    let copies = well.copies;
    const observe = async () => {
      await clock.sleep(6_000);
      copies = looks.shift() ?? well.copies;
      return await well.observe();
    };
    const cluster: RestateCluster = { ...well, observe, copies: (...asked) => copies(...asked) };
    const { logs } = await assessRestate({ name: 'lab', cluster, processControl }, clock);
    expect(logs).toMatchObject([{ writable: true }]);
  });

  test.each([
    ['join in a moment: no alarm', 1_000, 'appends'],
    ['never join: their log takes nothing', Infinity, 'nothing: members missing'],
  ])('new nodes are in the chain, and %s', async (_, joinedAfter, taking) => {
    const clock = new VirtualClock();
    const joinedAt = clock.now() + joinedAfter;
    const well = standingCluster({ held: HELD, tail: 10n });
    const joining = standingCluster({ held: HELD, tail: 10n, waiting: [2, 3] });
    const observe = () => (clock.now() < joinedAt ? joining : well).observe();
    const { logs } = await assessRestate(
      { name: 'lab', cluster: { ...well, observe }, processControl },
      clock,
    );
    expect(logs).toMatchObject([{ taking }]);
  });

  test('a damaged newest backup is a finding, and ends no look', async () => {
    const repository = new MemoryRepository();
    const backups = new SetBackups({ repository, clock: new VirtualClock(), writtenBy: 'a test' });
    const owner = { name: 'lab', fingerprint: FINGERPRINT };
    const { ref } = await backups.write(owner, registersOfThree(), 'store');
    expect((await assess({}, backups)).codes).not.toContain('BACKUP_MISSING');
    await repository.put(ref.key, new Uint8Array([1, 2, 3]));
    expect((await assess({}, backups)).codes[0]).toBe('SNAPSHOT_BROKEN');
  });

  test('a restore point was broken off: that is said, and what puts the settings back', async () => {
    const { findings } = await assess({ replication: withheld(REPLICATION) });
    expect(findings[0]).toMatchObject({
      code: 'SEGMENTS_WITHHELD',
      next: nextCommand('restore-point release'),
    });
  });

  test('nobody answers', async () => {
    expect((await assess({ held: {} })).verdict).toBe('unreachable');
  });
});
