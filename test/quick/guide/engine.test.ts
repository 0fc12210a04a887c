import { describe, expect, it } from 'vitest';
import type { Playbook } from '../../../src/guide/format.ts';
import type { PlaybookEvent } from '../../../src/guide/progress.ts';
import { playbookReport } from '../../../src/guide/report.ts';
import { afterwardsNow } from '../../../src/guide/start.ts';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { outOfDate, ScriptedHands, seen, walked } from '../../support/scriptedRunner.ts';

const shipped = [...shippedPlaybooks().values()];
const lost = shipped.find(({ id }) => id === 'metastore-stale') as Playbook;

it('plans an interrupted step again instead of applying the old plan', async () => {
  const cluster = new ScriptedHands(seen(['METASTORE_STALE']));
  const run = { playbook: lost, runner: cluster.runner(), events: [] as PlaybookEvent[] };
  await expect(walked(run, { yes: false })).rejects.toMatchObject({ code: 'E_NO_INPUT' });
  cluster.onApply = () => {
    cluster.sight = seen([]);
  };
  await walked(run);
  expect(cluster.applied[0]).toBe('plan 2');
});

it('plans again when the plan is out of date', async () => {
  const cluster = new ScriptedHands(seen(['METASTORE_STALE']));
  const run = { playbook: lost, runner: cluster.runner(), events: [] as PlaybookEvent[] };
  cluster.onApply = () => {
    if (cluster.planned.length === 1) outOfDate();
    cluster.sight = seen([]);
  };
  await walked(run);
  expect(cluster.applied[0]).toBe('plan 2');
  expect(cluster.said).toContain('The step is planned again.');
});

it('rebuilds the logs that need no consent before it asks to accept a loss for the others', async () => {
  const cluster = new ScriptedHands(seen(['METASTORE_LOST']));
  const consent = { acceptLoss: [], acceptUnproven: [], oldMetaStoreDestroyed: false };
  const rebuild = (decision: string) => ({
    kind: 'rebuild-metastore',
    consent,
    logs: [{ logId: '2', verdict: 'unproven', decision, needs: ['--accept-loss 2'] }],
  });
  cluster.plans.push(rebuild('left out'), rebuild('refuse'));
  cluster.person = () => ({ kind: 'stop' });
  const playbook = shipped.find(({ id }) => id === 'metastore-lost') as Playbook;
  await walked({ playbook, runner: cluster.runner(), events: [] }).catch(() => undefined);
  expect(cluster.applied).toEqual(['plan 1']);
  expect(cluster.planned).toHaveLength(2);
});

it('reports a step as incomplete when its plan did nothing and its finding remains', async () => {
  const cluster = new ScriptedHands(seen(['METASTORE_LOST', 'SEGMENT_UNDER_REPLICATED']));
  cluster.idle.push('repair');
  cluster.onApply = () => {
    cluster.sight = seen(['SEGMENT_UNDER_REPLICATED']);
  };
  const playbook = shipped.find(({ id }) => id === 'metastore-lost') as Playbook;
  const events: PlaybookEvent[] = [];
  await walked({ playbook, runner: cluster.runner(), events });
  const outcomes = events.flatMap((event) =>
    event.type === 'finished' ? [[event.step, event.outcome]] : [],
  );
  expect(Object.fromEntries(outcomes)).toMatchObject({
    rebuild: 'done',
    repair: 'incomplete',
    verify: 'done',
  });
});

it('reports a step as incomplete when a restart may undo its work, although the cluster looks healthy', async () => {
  const cluster = new ScriptedHands(seen(['METASTORE_STALE']));
  const apply = async () => {
    cluster.sight = seen([]);
    return { exit: 3, text: '', runId: 'run', restartFaults: ['Correct m1.'] };
  };
  const events: PlaybookEvent[] = [];
  await walked({ playbook: lost, runner: { ...cluster.runner(), apply }, events });
  expect(events).toContainEqual(expect.objectContaining({ outcome: 'incomplete', because: 'Correct m1.' }));
});

describe('the report of a run that reached its end', () => {
  /** Runs a playbook whose repair exits with `exit`, and leaves the findings in `left`. */
  async function report(exit: number, left: readonly string[], runId?: string): Promise<string> {
    const cluster = new ScriptedHands(seen(['SEGMENT_UNDER_REPLICATED']));
    const apply = async () => {
      cluster.sight = seen(left);
      return { exit, text: '', ...(runId && { runId }) };
    };
    const whole = shipped.find(({ id }) => id === 'metastore-lost') as Playbook;
    const playbook = { ...whole, steps: whole.steps.filter(({ id }) => id === 'repair') };
    const events: PlaybookEvent[] = [];
    await walked({ playbook, runner: { ...cluster.runner(), apply }, events });
    const records = events.map((result, at) => ({ type: 'done', step: `${at}`, at, result }));
    const head = { cluster: { id: 'c', name: 'prod' }, at: 0 };
    return playbookReport({ runId: 'run', playbook, head, state: 'done', records } as never);
  }

  it.each([
    ['could do nothing', undefined],
    ['made only some of the copies', 'run'],
  ])('says that a repair is incomplete if it %s', async (_, runId) => {
    const text = await report(3, ['SEGMENT_UNDER_REPLICATED'], runId);
    expect(text).toContain('INCOMPLETE. The step "Restore the number of copies" could not be completed.');
    expect(text).not.toContain('All steps were completed');
  });

  it('points to the output of a command that reached its goal with a warning', async () => {
    expect(await report(3, [], 'run')).toContain('DONE, WITH WARNINGS.');
  });

  it.each([
    ['made the copies', 'run', '| done |'],
    ['found them already made', undefined, '| already so |'],
  ])('says that all steps were completed if the repair %s', async (_, runId, outcome) => {
    const text = await report(0, [], runId);
    expect(text).toContain('All steps were completed');
    expect(text).toContain(outcome);
  });
});

it('proposes to start the empty MetaStore at the configured address', async () => {
  const unreachable = seen(['METASTORE_UNREACHABLE']);
  const endpoint = 'https://[fd00::7]:4100';
  const members = [{ id: 'file', endpoint, state: 'unreachable' as const }];
  const cluster = new ScriptedHands({ ...unreachable, metaStore: { ...unreachable.metaStore, members } });
  const playbook = shipped.find(({ id }) => id === 'metastore-lost') as Playbook;
  await expect(walked({ playbook, runner: cluster.runner(), events: [] })).rejects.toMatchObject({
    code: 'E_STEP_UNVERIFIED',
  });
  expect(cluster.said).toContain('`vlog-dr serve metastore --dir new-metastore --host fd00::7 --port 4100`');
});

it('shows the full path of an awaited file, both in the status and in the command that creates it', async () => {
  const cluster = new ScriptedHands(seen(['FORK']));
  const playbook = shipped.find(({ id }) => id === 'split-brain') as Playbook;
  await expect(walked({ playbook, runner: cluster.runner(), events: [] })).rejects.toThrow();
  const path = '/home/ops/second-control-plane-stopped.txt';
  expect(cluster.said).toMatch(new RegExp(`^ *echo ".*" > ${path}$`, 'm'));
  expect(cluster.said.replace(/\s+/g, ' ')).toContain(`Not yet: ${path} does not exist.`);
});

it('the closing advice mentions unreachable servers only if there are any', () => {
  const playbook = shipped.find(({ id }) => id === 'metastore-lost') as Playbook;
  const told = (codes: readonly string[]) => afterwardsNow(playbook, seen(codes)).join(' ');
  expect(told([])).not.toContain('unreachable');
  expect(told(['SERVER_UNREACHABLE'])).toContain('unreachable');
});

describe('the backup after a recovery', () => {
  const backups = shipped.flatMap((playbook) =>
    playbook.steps
      .filter(({ id, phase }) => id === 'backup' && phase === 'reconstitution')
      // The step runs alone, without the questions before it.
      .map((step) => (step.when?.answer === undefined ? step : { ...step, when: undefined }))
      .map((step) => ({ ...playbook, steps: [step] })),
  );
  const backup = { lastVersion: 1, behind: 1, ageSeconds: 0 };
  const changing = () => new ScriptedHands({ ...seen(['BACKUP_BEHIND']), backup });

  it.each(backups)('$id: succeeds even if a chain has changed since', async (playbook) => {
    const cluster = changing();
    const { outcome } = await walked({ playbook, runner: cluster.runner(), events: [] });
    expect([outcome, cluster.ran]).toEqual(['done', ['backup --no-data']]);
  });

  const native = backups.filter(({ drivers }) => drivers.includes('native'));
  it.each(native)('$id: fails if a log was not backed up, and runs again on resume', async (playbook) => {
    const cluster = changing();
    const events: PlaybookEvent[] = [];
    const refusing = { ...cluster.runner(), run: async () => ({ exit: 3, text: 'Log 1: NOT BACKED UP.' }) };
    await expect(walked({ playbook, runner: refusing, events })).rejects.toMatchObject({
      code: 'E_STEP_FAILED',
    });
    await walked({ playbook, runner: cluster.runner(), events });
    expect(cluster.ran).toEqual(['backup --no-data']);
  });
});

describe('a dry run', () => {
  it.each(shipped.map((playbook) => [playbook.id, playbook] as const))(
    '%s: reaches the end without prompts or changes',
    async (_, playbook) => {
      const [engine = 'native'] = playbook.drivers;
      const cluster = new ScriptedHands(seen(findingsOf(playbook), { engine, kind: kindOf(playbook) }));
      const run = { playbook, runner: cluster.runner(), events: [] as PlaybookEvent[] };
      const { outcome, events } = await walked(run, { dryRun: true });
      expect(outcome).toBe('done');
      const finished = events.filter(({ type }) => type === 'finished');
      expect(finished).toHaveLength(playbook.steps.length);
      expect([cluster.applied, cluster.ran]).toEqual([[], []]);
    },
  );

  it('describes a manual step and the condition that it waits for', async () => {
    const repository = shipped.find(({ id }) => id === 'repository-lost') as Playbook;
    const cluster = new ScriptedHands(seen(['REPOSITORY_UNREACHABLE']));
    await walked({ playbook: repository, runner: cluster.runner(), events: [] }, { dryRun: true });
    expect(cluster.said).toContain('You would be asked to do this:');
    expect(cluster.said.replace(/\s+/g, ' ')).toContain(
      'once this no longer applies: REPOSITORY_UNREACHABLE',
    );
    expect(cluster.said).toContain('backups verify');
  });

  it('reports the answers that it lacks, and where the playbook would end', async () => {
    const moved = shipped.find(({ id }) => id === 'move-log') as Playbook;
    const cluster = new ScriptedHands(seen([]));
    await walked({ playbook: moved, runner: cluster.runner(), events: [] }, { dryRun: true });
    expect(cluster.said).toContain('it would ask: Which servers should the log leave?');
    expect(cluster.said).toMatch(/not planned yet, .*The\s+answer\s+to servers\./);
    const brain = shipped.find(({ id }) => id === 'split-brain') as Playbook;
    const forked = new ScriptedHands(seen(['FORK']));
    await walked({ playbook: brain, runner: forked.runner(), events: [] }, { dryRun: true });
    expect(forked.said).toContain('Dry run: the playbook would end here.');
  });
});

function findingsOf({ appliesWhen: { finding, any } }: Playbook): readonly string[] {
  return (finding ?? any?.find((one) => one.finding)?.finding ?? []).slice(0, 1);
}

function kindOf({ id }: Playbook): string {
  return /majority|etcd/.test(id) ? 'etcd' : 'file';
}
