import { test } from 'vitest';
import { BACKUP_CASES } from '../../../support/remedies/backupCases.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';
import { takeTurns } from '../../../support/rotation.ts';

const hasTurn = takeTurns('remedies', BACKUP_CASES.length, 6);

for (const remedy of BACKUP_CASES)
  test.runIf(hasTurn())(`the lines after Next: lead to a healthy cluster when ${remedy.accident}`, () =>
    NativeLab.carryOut(remedy),
  );
