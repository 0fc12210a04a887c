import { describe, expect, it } from 'vitest';
import { isRestate } from '../../../../src/lab/drill/scenario.ts';
import { SCENARIOS } from '../../../../src/lab/drill/scenarios.ts';
import { PROVEN } from '../../../../src/lab/drill/truth.ts';
import { runCli } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';
import { needs } from '../../../support/programs.ts';

interface Drill {
  readonly ok: boolean;
  readonly problems: readonly string[];
  readonly rtoMs: number | null;
  readonly ackedEntries: number;
  readonly lostEntries: number;
  readonly killedInvocations: number;
  readonly statedLoss: readonly unknown[];
}

/** `pointInTimeDrill.test.ts` and `worstDay.test.ts` run these scenarios. */
const ELSEWHERE = ['restate-point-in-time', 'restate-worst-day'];
const IN_CI = SCENARIOS.filter(isRestate).filter(({ name }) => !ELSEWHERE.includes(name));

describe('the playbook recovers the cluster unattended, and the bank passes its check:', () => {
  for (const { name, expect: truth = PROVEN, cluster } of IN_CI)
    it.skipIf(cluster.metaStores[0] === 'etcd' && !needs('etcd'))(name, async () => {
      const ran = await runCli(['drill', 'run', name, '--seed', '7', '--json']);
      const drill = validated<Drill>('drill-run', ran.stdout);
      expect(drill.problems, ran.stderr).toEqual([]);
      expect([drill.ok, ran.code]).toEqual([true, 0]);
      expect(drill.ackedEntries).toBeGreaterThan(0);
      expect(drill.rtoMs).not.toBeNull();
      // A drill that accepts a loss must have reported the possible loss beforehand, even if nothing was
      // actually lost.
      if (truth.loss === 'as stated') expect(drill.statedLoss).not.toEqual([]);
      else expect(drill.lostEntries).toBeLessThanOrEqual(drill.killedInvocations);
    });
});
