import { test } from 'vitest';
import { BACKUP_CASES } from '../../../support/remedies/backupCases.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';

for (const remedy of BACKUP_CASES)
  test(`the lines after Next: lead to a healthy cluster when ${remedy.accident}`, () =>
    NativeLab.carryOut(remedy));
