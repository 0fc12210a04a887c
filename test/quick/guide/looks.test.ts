import { expect, test } from 'vitest';
import { Options } from '../../../src/cli/options.ts';
import type { App } from '../../../src/commands/shared/app.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { createRunner } from '../../../src/guide/commandRunner.ts';
import { TestCluster } from '../../support/cluster.ts';
import { operationsOn } from '../../support/recovery.ts';

test('the guide reuses an observation until the cluster may have been changed or a minute has passed', async () => {
  const cluster = await TestCluster.start();
  let looks = 0;
  const app = {
    commandTable: COMMAND_TABLE,
    version: '0.0.0',
    clock: cluster.clock,
    reporter: cluster.reporter,
    prompter: { guided: async () => ({ kind: 'answer', value: 'run' }) },
    defer: () => {},
    connectAny: async () => {
      looks += 1;
      return { engine: 'native', cluster: operationsOn(cluster), config: { metaStore: { kind: 'file' } } };
    },
    within: async () => ({ app, cleanUp: async () => {} }),
  } as unknown as App;
  const runner = createRunner(app, new Options({}));
  const looksAfter = async (work: () => Promise<unknown>) => {
    const before = looks;
    await work();
    await Promise.all([runner.observe(), runner.observe()]);
    return looks - before;
  };
  const question = { kind: 'choose', message: 'Begin?', choices: [], flag: '' } as never;
  expect(await looksAfter(async () => {})).toBe(1);
  expect(await looksAfter(() => runner.ask(question))).toBe(0);
  // During a prompt such as "Is it done?", the operator may have changed the cluster.
  expect(await looksAfter(() => runner.prompter.guided(question))).toBe(1);
  expect(await looksAfter(() => runner.pause())).toBe(1);
  expect(await looksAfter(() => cluster.clock.sleep(61_000))).toBe(1);
});
