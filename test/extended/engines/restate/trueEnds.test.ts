import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, onTestFailed, test, vi } from 'vitest';
import { readHistory } from '../../../support/restate/ends/disks.ts';
import { generateHistory } from '../../../support/restate/ends/generate.ts';
import { recoverAndJudge } from '../../../support/restate/ends/recover.ts';
import { drawScenario } from '../../../support/restate/ends/scenario.ts';
import { parseSeeds } from '../../../support/seeds.ts';

// docs/internals/development.md describes these variables.
const { END_SEEDS, END_DISKS, END_KEEP } = process.env;

const histories =
  END_DISKS?.split(',').map((disks) => ({ disks: resolve(disks), scenario: readHistory(disks).scenario })) ??
  (parseSeeds(END_SEEDS) ?? [1, 4]).map((seed) => ({
    disks: resolve(END_KEEP ?? '.cache/histories', `seed-${seed}-${Date.now()}`),
    scenario: drawScenario(seed),
  }));

for (const { disks, scenario } of histories)
  describe(`seed ${scenario.seed}`, () => {
    let isKept = END_DISKS !== undefined || END_KEEP !== undefined;

    beforeAll(async () => {
      if (existsSync(disks)) return;
      await mkdir(disks, { recursive: true });
      const startedAt = Date.now();
      await generateHistory(scenario, disks);
      const seconds = Math.round((Date.now() - startedAt) / 1000);
      console.log(`history ${JSON.stringify({ ...scenario, recoveries: undefined, seconds, disks })}`);
    });

    afterAll(async () => {
      vi.unstubAllEnvs();
      if (!isKept) await rm(disks, { recursive: true, force: true });
    });

    for (const recovery of scenario.recoveries)
      test(`${recovery.name}: every record keeps its LSN, or the recovery asks for a consent`, async () => {
        onTestFailed(() => {
          isKept = true;
          console.error(
            `To replay, run: END_DISKS=${disks} .ci/offline npx vitest run trueEnds -t ${recovery.name}`,
          );
        });
        await recoverAndJudge(disks, recovery);
      });
  });
