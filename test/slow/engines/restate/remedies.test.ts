import { test } from 'vitest';
import { needs } from '../../../support/programs.ts';
import { MOVED_TO_ETCD } from '../../../support/remedies/restateCasesEtcd.ts';
import { DAMAGED_METADATA_DATABASE } from '../../../support/remedies/restateCasesMetadata.ts';
import { LEFT_READ_ONLY, LOST_ZONE } from '../../../support/remedies/restateCasesNodes.ts';
import { FROZEN_ELECTION, NO_ADMIN } from '../../../support/remedies/restateCasesPartitions.ts';
import { RestateLab } from '../../../support/remedies/restateLab.ts';
import { takeTurns } from '../../../support/rotation.ts';

const hasTurn = takeTurns('the remedies of Restate findings', 6, 2);

test.runIf(hasTurn())('the lines after Next: recover a single node whose metadata database is damaged', () =>
  RestateLab.carryOut(DAMAGED_METADATA_DATABASE),
);

test.runIf(hasTurn())(
  'the printed restatectl command resumes a log whose log-server was left read-only',
  () => RestateLab.carryOut(LEFT_READ_ONLY),
);

test.runIf(hasTurn())(
  'the printed restatectl command gives a leader to a partition whose election was frozen',
  () => RestateLab.carryOut(FROZEN_ELECTION),
);

test.runIf(hasTurn())(
  'a missing admin role is named by the assessment and by the commands that need it',
  () => RestateLab.carryOut(NO_ADMIN),
);

test.runIf(hasTurn() && needs('s3'))(
  'the playbook for a lost zone restores what the archive and the survivor have',
  () => RestateLab.carryOut(LOST_ZONE),
);

test.runIf(hasTurn() && needs('etcd'))(
  'the lines after Next: refill the etcd that the nodes use and the configuration lacks',
  () => RestateLab.carryOut(MOVED_TO_ETCD),
);
