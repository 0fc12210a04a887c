import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { createOutput, lineReporter } from '../../../src/cli/terminal/output.ts';
import { type AnyPlan, decodePlanFile, loadKind } from '../../../src/commands/shared/savedPlans.ts';
import { NO_EVIDENCE } from '../../../src/core/evidence.ts';
import { logId } from '../../../src/core/ids.ts';
import { applyPlan } from '../../../src/plans/flow.ts';
import { summarizeSteps } from '../../../src/plans/review.ts';
import { flattenSteps } from '../../../src/plans/steps.ts';
import { payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn, planned } from '../../support/recovery.ts';

const LIMIT = 35;
/** Plans that the drills saved. */
const SAVED = new URL('../../support/plans/', import.meta.url);

/** Returns everything that `--apply` prints up to and including the prompt, which is then declined. */
async function confirmation(
  plan: AnyPlan,
  { metaStore = 'http://127.0.0.1:2379', hasRepository = true, isVerbose = false, isWrapped = true } = {},
): Promise<string> {
  let screen = '';
  const write = (text: string) => {
    screen += text;
  };
  const terminal = { isTerminal: isWrapped, hasColour: false, hasUnicode: true, columns: 80, write };
  const reporter = lineReporter(terminal);
  const typed = async ({ message }: { message: string }) => {
    reporter.text(`? ${message}`);
    return false;
  };
  const target = {
    cluster: plan.cluster,
    hasRepository,
    nameMetaStore: () => metaStore,
    locateMetaStore: async () => {},
    assertOwns: () => {},
    assertChangeable: async () => {},
    compareConfig: async () => ({ warnings: [], tasks: [] }),
  };
  const out = createOutput(process.stdout, terminal, { isJson: false, isVerbose });
  const app = { flags: { yes: false }, out, reporter, prompter: { typed }, planTarget: () => target };
  const applying = applyPlan(
    app as never,
    undefined,
    { plan, evidence: NO_EVIDENCE, targetMetaStore: metaStore },
    await loadKind(plan),
  );
  await expect(applying).rejects.toThrow('The name of the cluster was not typed');
  return screen.trimEnd();
}

const heightOf = (screen: string) => screen.split('\n').length;
/** The effects and the prompt are all that the operator must see at once. The plan above them may scroll away. */
function expectToFit(screen: string): void {
  const [plan = '', decision = ''] = screen.split(/\n\n(?= {2}(?:Your logs|You accept) )/);
  expect(heightOf(plan), screen).toBeLessThanOrEqual(LIMIT);
  expect(heightOf(decision), screen).toBeLessThanOrEqual(24);
}
const wordsOf = (text: string) => text.replace(/\s+/g, ' ');

async function withSegments(segments: number): Promise<TestCluster> {
  const cluster = await TestCluster.start();
  const client = cluster.client();
  for (let segment = 0; segment < segments; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(payloads(`${segment}`));
  }
  return cluster;
}

/** Restate's drills have three partitions, and each loss has its own lines. This keeps the longest ones. */
function forOneLog(plan: AnyPlan): AnyPlan {
  if (plan.kind !== 'rebuild-registers') return plan;
  const logs = plan.logs.filter((log) => log.logId === '1');
  return { ...plan, logs, problems: plan.problems.filter((problem) => !/^Log [02] /.test(problem)) };
}

describe.each(readdirSync(SAVED))('the confirmation of %s', (name) => {
  const { plan, targetMetaStore } = decodePlanFile(name, readFileSync(new URL(name, SAVED), 'utf8'));

  it('has a plan of at most 35 lines that keeps every assumption, and a decision of one screen', async () => {
    const screen = await confirmation(forOneLog(plan), { metaStore: targetMetaStore, isWrapped: false });
    expectToFit(screen);
    expect(screen).toContain('What will be done:');
    for (const assumption of plan.assumptions) expect(screen).toContain(assumption);
  });

  it('lists every step with --verbose', async () => {
    const screen = wordsOf(await confirmation(plan, { isVerbose: true }));
    const kind = await loadKind(plan);
    const steps = flattenSteps(kind.steps(plan).steps);
    expect(steps.length).toBeGreaterThan(0);
    for (const step of steps) expect(screen).toContain(step.describe);
    expect(screen).not.toContain('Add --verbose');
  });
});

describe('the confirmation of a rebuild', () => {
  it.each([1, 4, 20])('of %i segments fits in 35 rows of 80 columns, with the picture', async (segments) => {
    const plan = await planned(operationsOn(await withSegments(segments)));
    const screen = await confirmation(plan, { hasRepository: false });
    expect(heightOf(screen), screen).toBeLessThanOrEqual(LIMIT);
    expect(screen).toMatch(/^ {2}segment {6}\|/m);
    expect(screen).toMatch(/Your logs +Nothing is lost\. This is proven\.\n\? Type/);
    expect(screen).toContain('Appends continue.');
    expect(screen).not.toContain('repository');
  });

  it('keeps the verdict, the loss and the assumptions if a loss is accepted', async () => {
    const cluster = await withSegments(20);
    for (const member of await cluster.members()) member.kill();
    const logs = new Set([logId('1')]);
    const consent = { acceptLoss: logs, acceptUnproven: logs, oldMetaStoreDestroyed: true };
    const plan = await planned(operationsOn(cluster), { consent });
    const screen = await confirmation(plan, { isWrapped: false });
    expectToFit(screen);
    expect(screen).toMatch(/Your logs +Log 1 loses positions[^?]*NOT\s+PROVEN/);
    expect(screen).toMatch(/^ {2}POSSIBLY LOST: /m);
    expect(screen).not.toContain('Appends continue');
    for (const assumption of plan.assumptions) expect(screen).toContain(assumption);
  });
});

it('a summary leaves out checks, and is conditional only if all of its steps are', () => {
  const step = (name: string, more: object) => ({ name, describe: name, run: async () => {}, ...more });
  const isNeeded = () => true;
  const steps = [
    step('check', { isReadOnly: true }),
    step('stop a', { summary: 'Stop.', isNeeded }),
    step('wait', { summary: false }),
    step('stop b', { summary: 'Stop.' }),
    step('back up', { needsRepository: true }),
    step('retry', { isNeeded }),
  ];
  expect(summarizeSteps(steps, false)).toEqual([
    { step: 'stop a', says: 'Stop.' },
    { step: 'retry', says: 'retry', when: 'if needed' },
  ]);
  expect(summarizeSteps(steps, true).map(({ says }) => says)).toEqual(['Stop.', 'back up', 'retry']);
});

it('the decision on a new etcd says what other applications lose', async () => {
  const name = readdirSync(SAVED).find((one) =>
    readFileSync(new URL(one, SAVED), 'utf8').includes('"kind": "force-new-cluster"'),
  );
  const { plan } = decodePlanFile(name, readFileSync(new URL(name, SAVED), 'utf8'));
  const survivors = plan.survivors.map((one) => ({ ...one, otherKeys: 3 }));
  const lastScreen = (await confirmation({ ...plan, survivors })).split('\n').slice(-24).join('\n');
  expect(wordsOf(lastScreen)).toMatch(/Other applications 3 keys .* any later writes are lost/);
});
