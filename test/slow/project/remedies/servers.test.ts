import { test } from 'vitest';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';
import { SERVER_CASES } from '../../../support/remedies/serverCases.ts';
import { takeTurns } from '../../../support/rotation.ts';

const hasTurn = takeTurns('remedies', SERVER_CASES.length, 6);

for (const remedy of SERVER_CASES)
  test.runIf(hasTurn())(`the lines after Next: lead to a healthy cluster when ${remedy.accident}`, () =>
    NativeLab.carryOut(remedy),
  );
