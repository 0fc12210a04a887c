import { describe, expect, it } from 'vitest';
import { requirementsWithRebuild } from '../../../src/commands/rebuild-metastore/index.ts';
import { refusal, usageError } from '../../../src/core/errors.ts';
import type { Assessment } from '../../../src/core/findings/assessment.ts';
import { answersOf } from '../../../src/guide/ask.ts';
import type { Runner } from '../../../src/guide/context.ts';
import type { Playbook, RunStep } from '../../../src/guide/format.ts';
import type { PlaybookEvent } from '../../../src/guide/progress.ts';
import { describeServiceBack } from '../../../src/guide/states.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { ScriptedHands, seen, walked } from '../../support/scriptedRunner.ts';

const shipped = shippedPlaybooks();
const majorityLost = shipped.get('metastore-majority-lost.yaml') as Playbook;
const NO_CONSENT = { acceptLoss: [], acceptUnproven: [], oldMetaStoreDestroyed: false };

/** A playbook of one step, with an operator who types `typed` in order and then stops. */
function setUp(fields: Partial<RunStep>, typed?: string[], sight = seen([])) {
  const step = { do: 'run', id: 'fix', phase: 'recovery', title: '', why: '', command: 'repair', ...fields };
  const playbook = { ...majorityLost, steps: [step] } as Playbook;
  const cluster = new ScriptedHands(sight);
  cluster.person =
    typed && (() => (typed.length === 0 ? { kind: 'stop' } : { kind: 'answer', value: typed.shift() ?? '' }));
  const events: PlaybookEvent[] = [];
  const run = (answers: Record<string, string | string[]> = {}, overrides: Partial<Runner> = {}) =>
    walked(
      { playbook, runner: { ...cluster.runner(), ...overrides }, events },
      { answers: { schemaVersion: 1, playbook: playbook.id, answers } },
    );
  const applied = () =>
    cluster.planned.filter(({ plan }) => cluster.applied.includes(plan.planId)).map(({ text }) => text);
  return { cluster, events, playbook, run, applied };
}

const needing = (...needs: string[]) => ({ decision: 'refuse', needs });

describe('consents', () => {
  it('shows the members, asks for the consent that only force-new-cluster needs, and announces the service', async () => {
    const lost = seen(['METASTORE_UNREACHABLE'], { kind: 'etcd' });
    const members = [
      { id: 'm2', endpoint: 'http://b:2379', state: 'unreachable' as const, detail: 'refused' },
    ];
    const cluster = new ScriptedHands({ ...lost, metaStore: { ...lost.metaStore, members } });
    const rebuild = { kind: 'rebuild-metastore', consent: NO_CONSENT, logs: [] };
    cluster.plans.push({ kind: 'force-new-cluster', rebuild, ...needing('--old-metastore-destroyed') });
    cluster.person = (message) => {
      expect(cluster.said).toContain('m2 at http://b:2379: NOT SERVING (refused)');
      expect(cluster.said).not.toContain('Service is back');
      return { kind: 'answer', value: /Type (.*) to accept/.exec(message)?.[1] ?? 'gone' };
    };
    cluster.onApply = () => {
      cluster.sight = seen([]);
    };
    await walked({ playbook: majorityLost, runner: cluster.runner(), events: [] });
    expect(cluster.planned[1]?.text).toBe('force-new-cluster --old-metastore-destroyed');
    expect(cluster.applied).toEqual(['plan 2']);
    expect(cluster.said).toMatch(/Service is back\.[\s\S]*Read everything back/);
  });

  it('stops before it asks for a consent if the apply would be refused anyway', async () => {
    const cluster = new ScriptedHands(seen(['METASTORE_UNREACHABLE'], { kind: 'etcd' }));
    const rebuild = { kind: 'rebuild-metastore', consent: NO_CONSENT, logs: [] };
    cluster.plans.push({ kind: 'force-new-cluster', rebuild, ...needing('--old-metastore-destroyed') });
    cluster.person = (message) => {
      expect(message).not.toContain('to accept');
      return { kind: 'answer', value: 'gone' };
    };
    const scripted = cluster.runner();
    const refusal = { code: 'E_SERVER_ALIVE', message: 'm1 still serves.', hint: 'Stop m1.' } as const;
    const runner = { ...scripted, plan: async (command) => ({ ...(await scripted.plan(command)), refusal }) };
    await expect(walked({ playbook: majorityLost, runner, events: [] })).rejects.toMatchObject({
      code: 'E_SERVER_ALIVE',
    });
    expect(cluster.applied).toEqual([]);
  });

  it('postpones the consents of a log that is left out', () => {
    const needs = ['--accept-loss 2', '--old-metastore-destroyed'];
    const rebuild = { consent: NO_CONSENT, logs: [{ logId: '2', decision: 'left out', needs }] };
    expect(requirementsWithRebuild({ ...needing(...needs), rebuild } as never)).toMatchObject({
      consents: ['--old-metastore-destroyed'],
      isPartial: true,
    });
  });

  it('names the key of a consent that the playbook does not list, and takes it from the answers', async () => {
    const { cluster, run, applied } = setUp({});
    cluster.plans.push(needing('--accept-running 7'), needing('--accept-running 7'));
    const key = 'fix.accept-running.7';
    await expect(run()).rejects.toMatchObject({ code: 'E_CONSENT_MISSING', context: { key } });
    await run({ [key]: 'accept-running 7' });
    expect(applied()).toEqual(['repair --accept-running 7']);
  });

  it('asks once for many logs, and accepts the risk only for the logs that were shown', async () => {
    const flags = [1, 2, 3, 4, 5].map((log) => `--accept-unproven ${log}`);
    const { cluster, run, applied } = setUp({}, ['accept-unproven all']);
    cluster.plans.push(needing(...flags), needing('--accept-unproven 6'));
    await expect(run()).rejects.toMatchObject({ to: 'stop' });
    expect(cluster.planned[1]?.text).toBe(`repair ${flags.join(' ')}`);
    expect(applied()).toEqual([]);
  });

  it('returns to a log that was left out when the run is resumed', async () => {
    const rebuild = (decision: string) => ({
      kind: 'rebuild-metastore',
      consent: NO_CONSENT,
      logs: [{ logId: '2', decision, needs: ['--accept-loss 2'] }],
    });
    const { cluster, run, applied } = setUp({}, []);
    cluster.plans.push(rebuild('left out'), rebuild('refuse'), rebuild('refuse'));
    await expect(run()).rejects.toMatchObject({ to: 'stop' });
    await run({ 'fix.accept-loss.2': 'accept-loss 2' });
    expect(applied()).toEqual(['repair', 'repair --accept-loss 2']);
  });
});

describe('inputs', () => {
  const lacksId = { decision: 'refuse', inputs: [{ flag: '--node', subject: 'n2', question: 'Id?' }] };
  const optional = { inputs: [{ flag: '--snapshot', question: 'File?', ifOmitted: 'None is used.' }] };

  it('asks again for a value that is empty or rejected, and records the last one', async () => {
    const { cluster, run, applied, playbook, events } = setUp({}, ['', 'two', '2']);
    cluster.plans.push(lacksId, lacksId);
    const { plan } = cluster.runner();
    await run(
      {},
      { plan: (words) => (words.includes('n2=two') ? Promise.reject(usageError('No.')) : plan(words)) },
    );
    expect(applied()).toEqual(['repair --node n2=2']);
    expect(answersOf(playbook, events).answers).toEqual({ 'fix.node.n2': '2' });
  });

  it('names the key of a missing input, and takes it from the answers', async () => {
    const { cluster, run, applied } = setUp({});
    cluster.plans.push(lacksId, lacksId);
    await expect(run()).rejects.toMatchObject({ code: 'E_NO_INPUT', context: { key: 'fix.node.n2' } });
    await run({ 'fix.node.n2': '2' });
    expect(applied()).toEqual(['repair --node n2=2']);
  });

  it.each([
    [undefined, 'repair'],
    [[''], 'repair'],
    [['a.db'], 'repair --snapshot a.db'],
    [['--yes'], 'repair --snapshot=--yes'],
  ])('answers an optional input with %j, and applies `%s`', async (typed, command) => {
    const { cluster, run, applied } = setUp({}, typed);
    cluster.plans.push(optional, optional);
    await run();
    expect(applied()).toEqual([command]);
  });
});

describe('a step for each log', () => {
  const one = seen([]);
  const logs = ['a', 'b'].map((logId) => ({ ...one.logs[0], logId, writable: logId !== 'a' }));
  const sight = { ...one, logs } as Assessment;

  function loop(partial: boolean, refused = ['plan 1']) {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a playbook's placeholder
    const command = 'restore ${log}';
    const made = setUp(
      { command, each: { of: 'log', partial }, verify: { writable: true } },
      undefined,
      sight,
    );
    made.cluster.onApply = (planId) => {
      if (refused.includes(planId)) throw refusal('E_POSITIONS_LOST', { message: 'It has no backup.' });
    };
    return made;
  }

  it('recovers the other logs, and lists the one that was refused', async () => {
    const { run, applied, events } = loop(true);
    await run();
    expect(applied()).toEqual(['restore b']);
    expect(events.at(-1)).toMatchObject({ outcome: 'incomplete', because: 'Log a: It has no backup.' });
  });

  it('tries every log and then stops if the step needs all of them', async () => {
    const { run, applied, cluster } = loop(false);
    await expect(run()).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
    cluster.sight = one;
    await run();
    expect(applied()).toEqual(['restore b', 'restore a']);
  });

  it('stops if no log was recovered', async () => {
    await expect(loop(true, ['plan 1', 'plan 2']).run()).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  });

  it('does not skip a log whose plan is half applied', async () => {
    const findRun = async () => ({ runId: 'run', isDone: false });
    await expect(loop(true).run({}, { findRun })).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  });

  it.each([['skip'], [['skip']]])(
    'leaves a log unchanged if its consent is answered with %j',
    async (answer) => {
      const { run, applied, cluster } = loop(true, []);
      cluster.plans.push(needing('--accept-loss a'));
      await run({ 'fix.a.accept-loss.a': answer });
      expect(applied()).toEqual(['restore b']);
    },
  );

  it('is partial in every shipped playbook, unless it moves the logs off a server', () => {
    const steps = [...shipped.values()].flatMap((playbook) => playbook.steps);
    const loops = steps.filter((step): step is RunStep => step.do === 'run' && step.each?.of === 'log');
    expect(
      loops.filter(({ each, verify }) => (each?.partial === true) === (verify?.avoids !== undefined)),
    ).toEqual([]);
  });
});

it.each([
  ['the MetaStore is stale', seen(['METASTORE_STALE'])],
  ['a log takes no appends', { ...seen([]), logs: [{ ...seen([]).logs[0], writable: false }] }],
  ['a partition was not called', { ...seen([]), partitions: [{ answers: 'unknown' }] }],
  ['no log is known', { ...seen([]), logs: [] }],
])('does not say that service is back if %s', (_, assessment) => {
  expect(describeServiceBack(assessment as Assessment)).toBeUndefined();
});
