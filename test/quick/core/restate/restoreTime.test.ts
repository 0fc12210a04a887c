import { expect, test } from 'vitest';
import {
  BUILT_IN_RATES,
  estimateRestoreMs,
  fitRates,
  type RestoreMeasurement,
} from '../../../../src/core/restate/restore/restoreTime.ts';

const SLOW = { fixedMs: 9_000, bytesPerSecond: 10e6, recordsPerSecond: 3_000 };
const FAST = { fixedMs: 1_500, bytesPerSecond: 400e6, recordsPerSecond: 150_000 };

function measure(snapshotBytes: number, records: number, truth = SLOW): RestoreMeasurement {
  const size = { snapshotBytes, records };
  return { ...size, source: 'restore', at: 0, durationMs: estimateRestoreMs(truth, size) };
}

test('the built-in rates are never reported as measured', () => {
  expect(fitRates([])).toEqual({ rates: BUILT_IN_RATES, measured: [] });
});

test('a tiny restore changes only the fixed part, however long it took', () => {
  const { rates, measured } = fitRates([{ ...measure(0, 0), records: 20, durationMs: 60_000 }]);
  expect(rates).toEqual({ ...BUILT_IN_RATES, fixedMs: expect.closeTo(60_000, -2) });
  expect(measured).toEqual(['fixed']);
});

test('a restore of large snapshots says nothing about the rate of records', () => {
  const { rates, measured } = fitRates([measure(100e9, 60_000)]);
  expect([rates.recordsPerSecond, measured]).toEqual([BUILT_IN_RATES.recordsPerSecond, ['snapshots']]);
});

test.each([
  [1e9, 10],
  [1e6, 1e6],
  [4e9, 1e6],
])('one restore of %d bytes and %d records predicts one of five times the size', (bytes, records) => {
  const larger = measure(5 * bytes, 5 * records);
  const { rates } = fitRates([measure(bytes, records)]);
  expect(estimateRestoreMs(rates, larger) / larger.durationMs).toBeCloseTo(1, 1);
});

test.each([SLOW, FAST])('three different restores reveal the rates %j', (truth) => {
  const { rates } = fitRates([measure(5e7, 9e3, truth), measure(8e9, 5e5, truth), measure(1e9, 3e6, truth)]);
  for (const name of ['fixedMs', 'bytesPerSecond', 'recordsPerSecond'] as const)
    expect(rates[name] / truth[name]).toBeCloseTo(1, 1);
});

test('a restore that took hardly longer than the fixed part yields no rate', () => {
  for (const durationMs of [1, 9_000, 9_001]) {
    const { rates, measured } = fitRates([measure(0, 0), { ...measure(0, 60_000), durationMs }]);
    expect([rates.recordsPerSecond, measured]).toEqual([BUILT_IN_RATES.recordsPerSecond, ['fixed']]);
  }
});
