import { describe, expect, test } from 'vitest';
import type { Finding, FindingCode } from '../../../../src/core/findings/finding.ts';
import { worstFirst } from '../../../../src/core/findings/finding.ts';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { barred, isUsable } from '../../../../src/core/findings/native/findings.ts';
import { logId } from '../../../../src/core/ids.ts';
import { healthyWorld, LOG, type World } from '../../../support/evidence.ts';
import { look, observing, wrong } from './look.ts';

test('reports no problems for a healthy cluster', () => {
  const world = healthyWorld();
  world.reconfigure('B');
  expect(wrong(world)).toEqual([]);
});

test('sorts findings by severity, then in catalogue order', () => {
  const ordered: Pick<Finding, 'code' | 'severity'>[] = [
    { code: 'FORK' },
    { code: 'SEGMENT_LOST' },
    { code: 'ABANDONED', severity: 'critical' },
    { code: 'SERVER_STALE' },
    { code: 'BACKUP_BEHIND' },
    { code: 'SERVER_UNADMITTED', severity: 'info' },
    { code: 'ORPHAN' },
  ];
  expect([...ordered].reverse().sort(worstFirst)).toEqual(ordered);
});

describe('an operation on the data of a log', () => {
  const about = (code: FindingCode, log = LOG): Finding => ({
    code,
    logId: log,
    message: `${code} of ${log}.`,
  });
  const usable = (world: World, findings: Finding[]) =>
    deriveState(look(world)).logs.map((log) => isUsable(log, findings));

  test.each([
    'METASTORE_LOST',
    'METASTORE_STALE',
    'REGISTER_UNREADABLE',
    'FORK',
    'CONTRADICTION',
    'DESCRIPTORS_DIFFER',
  ] as const)('is blocked by %s, which is given as the reason', (code) => {
    const findings = [about('SEGMENT_LOST'), about(code)];
    expect(usable(healthyWorld(), findings)).toEqual([false]);
    expect(barred(deriveState(look(healthyWorld())), findings)).toEqual([`${code} of orders.`]);
  });

  test('is not blocked by lost entries or by a fork of another log', () => {
    expect(usable(healthyWorld(), [about('SEGMENT_LOST'), about('FORK', logId('payments'))])).toEqual([true]);
  });

  test('is blocked while the MetaStore is unreachable', () => {
    const world = healthyWorld();
    world.register = undefined;
    const state = deriveState(look(world, observing(world, { registerReadable: false })));
    expect(usable(world, [])).toEqual([false]);
    expect(barred(state, [])).toEqual([expect.stringContaining('The MetaStore does not answer')]);
  });
});
