import { expect, test } from 'vitest';
import {
  changedSince,
  isWithheld,
  released,
  standstill,
  withheld,
} from '../../../../src/core/restate/rebuild/atPoint.ts';
import { CHAINS, NODES, PARTITIONS, RULES, SCHEMA } from '../../../../src/core/restate/values.ts';
import { found, segment } from '../../../support/restate/evidence.ts';
import { seal } from './rebuilt.ts';

test('a version of the chains is a consistent point only if every log ends with a seal', () => {
  const sealed = [segment(0, 0, 1n), seal(0, 40n)];
  const other = [segment(1, 0, 1n), seal(0, 7n)];
  const wentOn = [segment(1, 0, 1n), segment(1, 1, 7n)];
  const chains = (one: typeof other | typeof wentOn) => ({
    version: 5,
    logs: new Map([
      [0, sealed],
      [1, one],
    ]),
  });
  expect(standstill(chains(other))).toEqual(
    new Map([
      [0, 40n],
      [1, 7n],
    ]),
  );
  expect(standstill(chains(wentOn))).toBeUndefined();
  expect(standstill({ version: 5, logs: new Map() })).toBeUndefined();
});

test('the original replication can be recovered from the setting that pauses the logs', () => {
  for (const usual of [{ node: 2 }, { zone: 2, node: 3 }, { region: 1, zone: 2, node: 3 }]) {
    expect(isWithheld(usual)).toBe(false);
    expect(isWithheld(withheld(usual))).toBe(true);
    expect(released(withheld(usual))).toEqual(usual);
    expect(released(usual)).toEqual(usual);
  }
});

test('changedSince lists the registers that were written, created or deleted, except chains and epochs', () => {
  const before = found('store', 'the store').registers;
  const now = { [NODES]: 8, [PARTITIONS]: 1, [RULES]: 1, [CHAINS]: 9, pp_epoch_0: 5 };
  expect(changedSince(before, new Map(Object.entries(now)))).toEqual([NODES, SCHEMA, RULES]);
});
