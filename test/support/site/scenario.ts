import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { ROOT } from '../hosts/lab.ts';
import { Operator, oneLine } from './operator.ts';
import type { Site } from './site.ts';

export interface Scenario<S extends Site> {
  readonly name: string;
  readonly metaStore?: 'zookeeper' | 'built-in';
  /** The playbooks that the guide must run. The default is the one with the scenario's name. */
  readonly playbooks?: readonly string[];
  /** Finds on the screens the first position that is lost. Without it, no acknowledged entry may be lost. */
  readonly statedLoss?: RegExp;
  readonly timeoutMs?: number;
  /** Causes the disaster, and lets the operator recover. */
  play(site: S, operator: Operator): Promise<void>;
}

/** Plays a scenario, and judges it by the application and the follower. The screens go to .cache/site/. */
export async function checkScenario<S extends Site & { start(): Promise<void> }>(
  site: S,
  scenario: Scenario<S>,
): Promise<void> {
  const operator = new Operator(site);
  site.operator = operator;
  try {
    await site.start();
    await scenario.play(site, operator);
    expect(operator.playbooks).toEqual(expect.arrayContaining([...(scenario.playbooks ?? [scenario.name])]));
    const earlier = new Set(site.application.acknowledged.map(({ text }) => text));
    await site.application.progress();
    await site.untilFollowerIsHealthy();

    const missing = await site.application.listMissing();
    const stated = Number(scenario.statedLoss?.exec(oneLine(operator.transcript))?.[1] ?? Infinity);
    // A log reuses the positions that it gave up, so the stated loss does not excuse later entries.
    expect(missing.filter(({ position = 0, text }) => position < stated || !earlier.has(text))).toEqual([]);
    expect(missing.length > 0, 'whether the disaster cost entries').toBe(scenario.statedLoss !== undefined);
  } catch (error) {
    operator.transcript += await readJournals(site);
    console.log(operator.transcript);
    throw error;
  } finally {
    await mkdir(join(ROOT, '.cache/site'), { recursive: true });
    await writeFile(join(ROOT, '.cache/site', `${scenario.name}.txt`), operator.transcript);
    await site.stop();
  }
}

async function readJournals({ hosts }: Site): Promise<string> {
  const units = ['vlog-dr-*', 'application', 'restate-server'].map((unit) => `-u '${unit}'`);
  const script = `journalctl -o cat ${units.join(' ')} | grep -v '"log":"audit"' | tail -n 12 | cut -c -300`;
  const journals = hosts.map(
    async (host) => `== ${host.name}\n${await host.run(script).catch(() => 'down')}\n`,
  );
  return (await Promise.all(journals)).join('');
}
