import { describe, expect, test } from 'vitest';
import type { SavedInput } from '../../../../../src/commands/rebuild-metastore/restate/replan.ts';
import { applicationSteps } from '../../../../../src/commands/rebuild-metastore/restate/settle.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import {
  describeApplication,
  needsAttention,
} from '../../../../../src/core/restate/application/applicationText.ts';
import { findOwner, formatInvocationId } from '../../../../../src/core/restate/application/invocationId.ts';
import type { NewRecord } from '../../../../../src/core/restate/logs/records.ts';
import { equalRanges } from '../../../../../src/core/restate/rebuild/provisioning.ts';
import { PARTITIONS } from '../../../../../src/core/restate/values.ts';
import { PROBE_SERVICE } from '../../../../../src/engines/restate/format/commands.ts';
import { encodePartitionTable } from '../../../../../src/engines/restate/format/encode.ts';
import { decodeRecord } from '../../../../../src/engines/restate/format/envelope.ts';
import { runProcedure } from '../../../../../src/plans/steps.ts';
import { memoryJournal } from '../../../../support/memoryJournal.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const partitions = equalRanges(2);
const idIn = (partition: number, unique: number) =>
  formatInvocationId(partitions[partition]?.from ?? 0n, BigInt(unique));
const PLANNED_AT = 1;

interface Application {
  /**
   * How far the sequence number of partition 0 lags behind the highest one that the other partition has seen
   * from it.
   */
  readonly behind?: number;
  /** The callee that each open invocation waits for. */
  readonly waiting?: Map<string, string>;
  readonly statuses?: Map<string, string>;
  /** Runs whenever a partition sends probes. */
  readonly onFlush?: () => void;
  readonly isAdminDown?: boolean;
}

/**
 * Checks an application whose partition 0 was rolled back. The simulated partitions track sequence numbers.
 */
async function check({
  behind = 0,
  waiting = new Map(),
  statuses = new Map(),
  onFlush,
  isAdminDown,
}: Application) {
  const stored = [0, ...(behind > 0 ? [] : [1])];
  const probes = new Set(
    stored.map((id) => formatInvocationId(partitions[id]?.from ?? 0n, BigInt(PLANNED_AT * 1_000) << 32n)),
  );
  let deficit = behind;
  const apply = (partitionId: number, { body }: NewRecord) => {
    const text = Buffer.from(body).toString('latin1');
    const [first = '', second = ''] = decodeRecord(body)?.invocations.map(({ id }) => id) ?? [];
    if (text.includes('Kill')) return void probes.delete(first);
    const isDropped = partitionId === 0 && deficit-- > 0 && findOwner(partitions, first)?.id === 1;
    if (text.includes(PROBE_SERVICE)) {
      onFlush?.();
      if (!isDropped) probes.add(first);
    } else if (waiting.get(second) === first) waiting.delete(second);
  };
  const call = (callee: string) =>
    JSON.stringify({ Command: { Call: { invocation_id: callee, result_completion_id: 2 } } });
  const cluster = {
    replicas: async () => partitions.map(({ id }) => ({ partitionId: id, leads: true, node: { id: 1 } })),
    records: {
      append: async (_: string, id: number, records: NewRecord[]) => {
        // A large batch consists of identical fillers, so only its length matters.
        if (records.length > 1_000) deficit -= records.length;
        else for (const record of records) apply(id, record);
      },
    },
    queryApplication: async (query: string) => {
      if (isAdminDown) throw new PortError('unavailable', { subject: 'admin', message: 'refused' });
      if (query.includes('deployment')) return [];
      if (query.includes(PROBE_SERVICE)) return [...probes].map((id) => ({ id }));
      if (query.includes('sys_journal'))
        return [...waiting].map(([id, callee]) => ({ id, entry_lite_json: call(callee) }));
      if (query.includes('id, target'))
        return [...waiting.keys()].map((id) => ({ id, target: 'account/a\n1/pay' }));
      const all = [...statuses, ...[...probes].map((id) => [id, 'scheduled'])];
      return all.filter(([id]) => query.includes(`'${id}'`)).map(([id, status]) => ({ id, status }));
    },
  };
  const clock = new VirtualClock();
  const table = { version: 1, bytes: encodePartitionTable({ version: 1, partitions }) };
  const input = {
    cluster,
    clock,
    journal: memoryJournal({ runId: 'run', clock }).journal,
    keep: { load: async () => new Map([[PARTITIONS, table]]) },
    plan: {
      stated: { plannedAt: PLANNED_AT },
      nodes: [{ id: 'N1', address: 'n1' }],
      unknowns: [],
      logs: [{ logId: '0', fillers: { count: 0n } }],
    },
  } as unknown as SavedInput;
  const result = await runProcedure(
    applicationSteps(
      input.plan,
      () => input,
      () => true,
    ),
    input,
  );
  return { result, text: describeApplication(result).join('\n'), probes };
}

describe('messages of a partition that was rolled back', () => {
  test('count as accepted when the stored probes have arrived, and the probes are then removed', async () => {
    const { result, probes } = await check({});
    expect(result).toEqual({
      messages: [{ logId: '0', state: 'accepted' }],
      resentResults: 0,
      stuckInvocations: [],
    });
    expect(needsAttention(result)).toBe(false);
    expect(probes.size).toBe(0);
  });

  test('get more fillers and a warning when the estimate was too low', async () => {
    const { result, text } = await check({ behind: 9_000 });
    expect(result.messages).toEqual([{ logId: '0', state: 'accepted late' }]);
    expect(text).toContain('may have dropped');
    expect(needsAttention(result)).toBe(true);
  });

  test('are reported as dropped when more fillers do not help', async () => {
    expect((await check({ behind: 1e9 })).text).toContain('DROPPED by partition 1');
  });

  test('are reported as not checked when the admin API does not answer', async () => {
    const { result, text } = await check({ isAdminDown: true });
    expect(result.messages).toMatchObject([{ state: 'unknown' }]);
    expect(result.stuckInvocations).toBeUndefined();
    expect(text).toContain('NOT CHECKED');
  });
});

describe('a waiting call', () => {
  const [caller, callee] = [idIn(0, 1), idIn(1, 2)];

  test('gets the result again when its callee has completed', async () => {
    const waiting = new Map([[caller, callee]]);
    const { result } = await check({ waiting, statuses: new Map([[callee, 'completed']]) });
    expect(result).toMatchObject({ resentResults: 1, stuckInvocations: [] });
    expect(waiting.size).toBe(0);
  });

  test('is listed with a ready-to-run kill command when its callee is gone', async () => {
    const { result, text } = await check({ waiting: new Map([[caller, callee]]) });
    expect(result.stuckInvocations).toMatchObject([
      { id: caller, command: `restate invocations kill ${caller}` },
    ]);
    expect(text).toContain(
      `restate invocations kill ${caller}  # account/a?1/pay: it is waiting for ${callee}`,
    );
  });

  test('is left alone when its request was still in an outbox', async () => {
    const statuses = new Map();
    const { result } = await check({
      waiting: new Map([[caller, callee]]),
      statuses,
      onFlush: () => statuses.set(callee, 'invoked'),
    });
    expect(result).toMatchObject({ resentResults: 0, stuckInvocations: [] });
  });

  test('is left alone when the response was still in an outbox and Restate does not retain the callee', async () => {
    const waiting = new Map([[caller, callee]]);
    let probesSent = 0;
    // The first flush sends two probes: one to the callee's partition and one to the sender itself.
    const { result } = await check({ waiting, onFlush: () => ++probesSent > 2 && waiting.clear() });
    expect(result).toMatchObject({ resentResults: 0, stuckInvocations: [] });
  });
});

test('advises killing a caller before any invocation that it has forgotten', () => {
  const forgottenCalls = ['cd', 'bc', 'ab', 'ax'].map(([callerId, calleeId]) => ({
    callerId,
    calleeId,
    callerTarget: 't',
  }));
  const stuckInvocations = [{ id: 'd', target: 't', reason: 'r', command: 'restate invocations kill d' }];
  const text = describeApplication({ forgottenCalls, stuckInvocations }).join('\n');
  expect(text.match(/(?<=invocations kill )\w/g)).toEqual([...'abcd']);
  expect(needsAttention({ forgottenCalls })).toBe(true);
});
