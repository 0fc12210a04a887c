import { test } from 'vitest';
import { TestCluster } from '../../../support/cluster.ts';
import { followNext } from '../../../support/remedies/followNext.ts';
import { MEMORY_CASES, MemoryLab } from '../../../support/remedies/memoryCases.ts';

for (const remedy of MEMORY_CASES)
  test(`the advice ends ${remedy.codes} if ${remedy.accident}`, async () =>
    followNext(new MemoryLab(await TestCluster.start()), remedy));
