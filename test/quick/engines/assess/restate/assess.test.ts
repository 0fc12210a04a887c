import { describe, expect, test } from 'vitest';
import { assessmentPage } from '../../../../../src/commands/assess/page/page.ts';
import { nextAfterAssess } from '../../../../../src/commands/assess/text.ts';
import { toJson } from '../../../../../src/core/codec/common.ts';
import { nextCommand } from '../../../../../src/core/commandLine.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { assessmentSchema } from '../../../../../src/core/findings/assessment.ts';
import { withheld } from '../../../../../src/core/restate/rebuild/atPoint.ts';
import { assessRestate } from '../../../../../src/engines/assess/restate/assess.ts';
import { examineRestate } from '../../../../../src/engines/doctor/restate.ts';
import type { NodeControl, RestateCluster } from '../../../../../src/engines/restate/cluster.ts';
import { SetBackups } from '../../../../../src/repository/restate/registerSets.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { realClock } from '../../../../support/realClock.ts';
import { FINGERPRINT, REPLICATION } from '../../../../support/restate/evidence.ts';
import {
  exists,
  registersOfThree,
  type Standing,
  standingCluster,
} from '../../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';
import { listWithoutRemedy } from '../../../../support/withoutRemedy.ts';

const processControl = { controlledBy: 'operator', locations: [] } as unknown as NodeControl;
const HELD = { 1: [exists(1n, 9n)], 2: [exists(1n, 9n)], 3: [exists(1n, 9n)] };

async function assess(standing: Partial<Standing>, backups?: SetBackups) {
  const cluster = standingCluster({ held: HELD, tail: 10n, ...standing });
  const assessment = await assessRestate({
    name: 'lab',
    cluster,
    processControl,
    ...(backups && { backups }),
    clock: new VirtualClock(),
  });
  // The output must match the schema that `vlog-dr schema assess` publishes.
  assessmentSchema.parse(JSON.parse(toJson(assessment)));
  expect(listWithoutRemedy(assessment.findings)).toEqual([]);
  return { ...assessment, assessment, codes: assessment.findings.map(({ code }) => code) };
}

describe('assess on a Restate cluster', () => {
  test('reports only the missing backup, services and snapshot repository of a healthy cluster', async () => {
    const { verdict, codes, logServers } = await assess({});
    expect(logServers.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
    expect(codes).toEqual(['BACKUP_MISSING', 'SERVICES_NONE', 'SNAPSHOT_REPOSITORY_NONE']);
    expect(verdict).toBe('attention');
  });

  test('reports nothing critical when nodes time out on loglet queries', async () => {
    const slow = async () => {
      throw new PortError('unavailable', { subject: 'GetLogletInfo', message: 'too late' });
    };
    const cluster = { ...standingCluster({ held: HELD, tail: 10n }), copies: slow };
    const { findings } = await assessRestate({
      name: 'lab',
      cluster,
      processControl,
      clock: new VirtualClock(),
    });
    expect(findings.filter(({ severity }) => severity === 'critical')).toEqual([]);
    const untold = { code: 'LOG_NOT_WRITABLE', next: nextCommand('assess') };
    expect(findings).toContainEqual(expect.objectContaining(untold));
  });

  test.each([
    [
      'is stuck before records of a lost node: advises repair',
      { lost: 3 },
      Infinity,
      [nextCommand('repair')],
    ],
    ['soon gets past records of a lost node: no under-replication finding', { lost: 3 }, 1_000, []],
    ['is slow although no node was lost: no under-replication finding', {}, Infinity, []],
  ])('handles a partition replica that %s', async (_, standing, caughtUpAfter, advice) => {
    const clock = new VirtualClock();
    const caughtUpAt = clock.now() + caughtUpAfter;
    const copy = { partitionId: 0, node: { id: 2, generation: 1 }, leads: false, appliedLsn: 4n };
    const replicas = async () => [{ ...copy, replay: clock.now() < caughtUpAt ? 'catching_up' : 'active' }];
    const cluster = { ...standingCluster({ held: HELD, tail: 10n, ...standing }), replicas };
    const { findings } = await assessRestate({ name: 'lab', cluster, processControl, clock });
    const short = findings.filter(({ code }) => code === 'SEGMENT_UNDER_REPLICATED');
    expect(short.map(({ next }) => next)).toEqual(advice);
  });

  test('does not say that the metadata store is lost if no node answers', async () => {
    const { findings } = await assess({ store: 'lost', held: {} });
    const messages = findings.map(({ message }) => message).join(' ');
    expect(messages).toContain('No node answers, so the metadata store cannot be read');
    expect(messages).not.toContain('store is lost');
    expect(findings.map(({ code }) => code).filter((code) => code.startsWith('METASTORE'))).toEqual([
      'METASTORE_UNREACHABLE',
    ]);
  });

  test('refers to the standby if no node answers', async () => {
    const cluster = standingCluster({ store: 'lost', held: {}, tail: 10n });
    const context = { name: 'lab', cluster, processControl, clock: new VirtualClock() };
    const assessment = await assessRestate({ ...context, standbyConfig: 'standby.yaml' });
    expect(nextAfterAssess(assessment)).toMatch(/^ask the standby .*`vlog-dr assess --config standby.yaml`/);
    expect(nextAfterAssess(await assessRestate(context))).toMatch(/^start the nodes .* check the addresses/);
  });

  test('reports a lost metadata store first, and lists the registers that each node has cached', async () => {
    const { codes, logServers } = await assess({ store: 'lost' });
    expect(codes[0]).toBe('METASTORE_LOST');
    expect(logServers.every(({ node }) => Object.keys(node?.remembers ?? {}).length > 0)).toBe(true);
  });

  test.each([
    ['little', 'has little room left'],
    ['none', 'is full'],
  ] as const)('reports in `assess` and `doctor` that an etcd with free space "%s" %s', async (room, says) => {
    const { findings, next } = await assess({ room, state: 'sealed' });
    // A stuck log cannot be fixed until etcd has free space.
    expect(next === null).toBe(room === 'none');
    const filling = { code: 'METASTORE_FILLING', message: expect.stringContaining(says) };
    expect(findings).toContainEqual(expect.objectContaining(filling));
    const cluster = standingCluster({ held: HELD, tail: 10n, room });
    const checks = await examineRestate({ cluster, processControl, name: 'lab', clock: realClock });
    expect(checks).toContainEqual(
      expect.objectContaining({ state: 'warning', detail: expect.stringContaining(says) }),
    );
  });

  test('reports an unsealable loglet when two of three log-servers are unreachable', async () => {
    const { codes, verdict } = await assess({ held: { 1: [exists(1n, 9n)] } });
    expect(codes).toContain('LOGLET_UNSEALABLE');
    expect(verdict).toBe('attention');
  });

  test('shows the findings, nodes, logs and partitions on the report page', async () => {
    const { assessment, codes } = await assess({ store: 'lost' });
    const page = assessmentPage(assessment);
    for (const word of [...codes, 'N1', 'n1', 'Log 0', 'nodes_config@7', 'Led by'])
      expect(page).toContain(word);
  });

  test('reports a sealed log without a successor as stuck, and recommends reconfigure', async () => {
    const { assessment } = await assess({ state: 'sealed' });
    const stuck = {
      code: 'LOG_STUCK_SEALED',
      playbook: 'restate-log-stuck',
      next: nextCommand('reconfigure', '0'),
    };
    expect(assessment.findings[0]).toMatchObject(stuck);
    expect(assessment.next?.command).toEqual(nextCommand('reconfigure', '0'));
  });

  test('reports a log as writable when its new leader extends it shortly after sealing it', async () => {
    const parts = {
      name: 'lab',
      cluster: standingCluster({ held: HELD, tail: 10n, state: 'sealed' }),
      processControl,
      clock: new VirtualClock(),
    };
    void parts.clock.sleep(1_000).then(() => {
      parts.cluster = standingCluster({ held: HELD, tail: 10n });
    });
    const { logs } = await assessRestate(parts);
    expect(logs).toMatchObject([{ writable: true }]);
  });

  test('reports a log as writable when slow observations catch two different transient states in a row', async () => {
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
    const { logs } = await assessRestate({ name: 'lab', cluster, processControl, clock });
    expect(logs).toMatchObject([{ writable: true }]);
  });

  test.each([
    ['join shortly: the log accepts appends', 1_000, 'appends'],
    ['never join: the log accepts no appends', Infinity, 'nothing: members missing'],
  ])('handles new nodes in the chain that %s', async (_, joinedAfter, taking) => {
    const clock = new VirtualClock();
    const joinedAt = clock.now() + joinedAfter;
    const well = standingCluster({ held: HELD, tail: 10n });
    const joining = standingCluster({ held: HELD, tail: 10n, waiting: [2, 3] });
    const observe = () => (clock.now() < joinedAt ? joining : well).observe();
    const { logs } = await assessRestate({
      name: 'lab',
      cluster: { ...well, observe },
      processControl,
      clock,
    });
    expect(logs).toMatchObject([{ taking }]);
  });

  test('reports a damaged newest backup as a finding, which the next backup ends', async () => {
    const repository = new MemoryRepository();
    const backups = new SetBackups({ repository, clock: new VirtualClock(), writtenBy: 'a test' });
    const owner = { name: 'lab', fingerprint: FINGERPRINT };
    const { ref } = await backups.write(owner, registersOfThree(), 'store');
    expect((await assess({}, backups)).codes).not.toContain('BACKUP_MISSING');
    await repository.put(ref.key, new Uint8Array([1, 2, 3]));
    expect((await assess({}, backups)).codes[0]).toBe('SNAPSHOT_BROKEN');
    await backups.write(owner, registersOfThree(), 'store');
    expect((await assess({}, backups)).codes).not.toContain('SNAPSHOT_BROKEN');
  });

  test('reports an interrupted restore point, and recommends the command that restores the settings', async () => {
    const { findings } = await assess({ replication: withheld(REPLICATION) });
    expect(findings[0]).toMatchObject({
      code: 'SEGMENTS_WITHHELD',
      next: nextCommand('restore-point release'),
    });
  });

  test('returns the verdict unreachable when no node responds', async () => {
    expect((await assess({ held: {} })).verdict).toBe('unreachable');
  });
});
