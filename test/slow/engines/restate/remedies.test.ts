import { test } from 'vitest';
import { DAMAGED_METADATA_DATABASE } from '../../../support/remedies/restateCasesMetadata.ts';
import { RestateLab } from '../../../support/remedies/restateLab.ts';

test('the lines after Next: recover a single node whose metadata database is damaged', () =>
  RestateLab.carryOut(DAMAGED_METADATA_DATABASE));
