import { describe, expect, test } from 'vitest';
import { EXPLAINED } from '../../../../src/core/findings/finding.ts';
import { NATIVE_CASES, NATIVE_NOT_CARRIED_OUT } from '../../../support/remedies/nativeCases.ts';
import { RESTATE_CASES, RESTATE_NOT_CARRIED_OUT } from '../../../support/remedies/restateCases.ts';

describe.each([
  ['native', NATIVE_CASES, NATIVE_NOT_CARRIED_OUT],
  ['restate', RESTATE_CASES, RESTATE_NOT_CARRIED_OUT],
])('on %s', (engine, cases, excused) => {
  const problems = Object.entries(EXPLAINED)
    .filter(([, { severity, engines }]) => severity !== 'info' && engines.includes(engine))
    .map(([code]) => code);
  const carriedOut = new Set<string>(cases.flatMap(({ codes }) => codes));

  test('every warning and critical finding has a case that carries out its remedy, or a reason for having none', () => {
    expect(problems.filter((code) => !carriedOut.has(code)).sort()).toEqual(Object.keys(excused).sort());
  });
});
