import { test } from 'vitest';
import { needs } from '../../../support/programs.ts';
import { REBOOTED_SURVIVOR } from '../../../support/remedies/restateCasesNodes.ts';
import { RestateLab } from '../../../support/remedies/restateLab.ts';

test.runIf(needs('s3'))('a restore keeps the payments that only a rebooted survivor has', () =>
  RestateLab.carryOut(REBOOTED_SURVIVOR),
);
