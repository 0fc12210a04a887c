import { test } from 'vitest';
import { describeWith } from '../../../support/programs.ts';
import { RESTATE_CASES } from '../../../support/remedies/restateCases.ts';
import { RestateLab } from '../../../support/remedies/restateLab.ts';

for (const remedy of RESTATE_CASES)
  describeWith(remedy.programs ?? [], remedy.codes.join(', '), () => {
    test(`the lines after Next: lead to a healthy cluster if ${remedy.accident}`, () =>
      RestateLab.carryOut(remedy));
  });
