import { test } from 'vitest';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';
import { SERVER_CASES } from '../../../support/remedies/serverCases.ts';

for (const remedy of SERVER_CASES)
  test(`the lines after Next: lead to a healthy cluster when ${remedy.accident}`, () =>
    NativeLab.carryOut(remedy));
