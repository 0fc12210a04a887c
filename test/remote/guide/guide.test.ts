import { afterAll, onTestFinished, test } from 'vitest';
import { describeWith } from '../../support/programs.ts';
import { NativeSite } from '../../support/site/nativeSite.ts';
import { RESTATE_SCENARIOS } from '../../support/site/restateScenarios.ts';
import { RestateSite } from '../../support/site/restateSite.ts';
import { checkScenario } from '../../support/site/scenario.ts';
import { NATIVE_SCENARIOS, selectScenarios } from '../../support/site/scenarios.ts';

const PROGRAMS = ['hosts', 'etcd', 'zookeeper', 's3', 'tmux', 'dpkg-deb'];

// The follower's unit has a fixed port, so all sites are in this one file, and run one at a time.
describeWith(PROGRAMS, '`guide` recovers a site that was installed by the manual', () => {
  const selected = selectScenarios();
  const isSelected = ({ name }: { name: string }) => selected.includes(name);
  const sites = { etcd: new NativeSite('etcd'), zookeeper: new NativeSite('zookeeper') };
  afterAll(() => Promise.all(Object.values(sites).map(({ lab }) => lab?.destroy())));

  for (const scenario of NATIVE_SCENARIOS.filter(isSelected))
    test(
      scenario.name,
      () => checkScenario(sites[scenario.metaStore ?? 'etcd'], scenario),
      scenario.timeoutMs,
    );

  for (const scenario of RESTATE_SCENARIOS.filter(isSelected))
    test(scenario.name, async () => {
      const site = new RestateSite(scenario.metaStore === 'built-in' ? 'built-in' : 'etcd');
      onTestFinished(() => site.lab?.destroy());
      await checkScenario(site, scenario);
    });
});
