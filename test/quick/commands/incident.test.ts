import { expect, test } from 'vitest';
import { selectSeries, summarizeIncident } from '../../../src/commands/runs/incident.ts';
import { incidentSections } from '../../../src/commands/runs/incidentReport.ts';

const MINUTE = 60_000;
const LOSS = { logs: ['The work after noon is lost.'] };

function run(minute: number, more: object = {}) {
  const [startedAt, endedAt] = [minute * MINUTE, (minute + 1) * MINUTE];
  return {
    runId: `R${minute}`,
    command: 'restore',
    state: 'done',
    startedAt,
    endedAt,
    consents: [],
    tasks: [],
    ...more,
  };
}

function render(runs: object[], more: object = {}): string {
  const incident = {
    ...summarizeIncident('orders', runs as never),
    objectiveMs: null,
    testRestore: 'none',
    ...more,
  };
  return incidentSections(incident as never).join('\n');
}

test('an incident has the runs that follow each other within two hours', () => {
  const all = [run(0), run(200), run(300), run(400), run(600)];
  expect(selectSeries(all, all[2])).toEqual(all.slice(1, 4));
  expect(selectSeries(all, all[4])).toEqual(all.slice(4));
});

function summarize(...runs: object[]) {
  return summarizeIncident('orders', runs as never);
}

test('a recovery after the return of service is another outage, with its own time and loss', () => {
  const runs = [
    run(0, { effects: { logs: ['The first loss.'] }, isServing: true }),
    run(10, { effects: LOSS, isServing: false }),
    run(12, { effects: LOSS, isServing: true, restoredTo: -MINUTE }),
    run(20, { effects: { logs: [] }, isServing: true, logs: ['1'] }),
  ];
  expect(summarize(...runs)).toMatchObject({
    recoveryMs: 3 * MINUTE,
    restoredTo: -MINUTE,
    effects: LOSS,
    otherOutages: [{ recoveryMs: MINUTE }],
  });
  expect(render(runs)).toMatch(/Another outage[\s\S]*The first loss\./);
});

test('the service is back when the last stopped log continues, and a later repair does not change that', () => {
  const sealed = run(0, { effects: LOSS, isServing: false, logs: ['1', '2'] });
  const [first, second] = ['1', '2'].map((log) => run(2 * Number(log), { isServing: true, logs: [log] }));
  expect(summarize(sealed, first).recoveryMs).toBeNull();
  expect(summarize(sealed, first, second, run(9, { effects: LOSS })).recoveryMs).toBe(5 * MINUTE);
});

test('a playbook decides whether the service is back, and what is still open', () => {
  const inner = run(1, {
    effects: { ...LOSS, temporary: ['Too few copies.'], protection: ['No m4.'] },
    isServing: true,
  });
  const playbook = (isServing: boolean) =>
    run(0, { endedAt: 30 * MINUTE, isServing, remaining: ['BACKUP_MISSING: There is no backup.'] });
  expect(summarize(playbook(true), inner)).toMatchObject({
    recoveryMs: 2 * MINUTE,
    effects: { temporary: [], protection: ['No m4.'] },
    open: [expect.stringContaining('BACKUP_MISSING')],
  });
  expect(summarize(playbook(false), inner).recoveryMs).toBeNull();
});

test.each([
  { effects: LOSS, isServing: false },
  { effects: LOSS, state: 'failed' },
])('the recovery time is not known after a run with %j', (last) => {
  const text = render([run(0, { isServing: true, logs: ['1'] }), run(5, last)], { objectiveMs: 60 * MINUTE });
  expect(text).toContain('The recovery time is not known');
  expect(text).not.toContain('objective');
});

test.each([
  [5, 'was met'],
  [2, 'was MISSED'],
])('a recovery of three minutes is compared with an objective of %i', (minutes, verdict) => {
  expect(
    render([run(-9), run(0, { isServing: false }), run(2, { isServing: true })], {
      objectiveMs: minutes * MINUTE,
    }),
  ).toContain(verdict);
});

test('an unfinished run is open, and an unreadable repository is not taken for one without a test', () => {
  const text = render([run(0, { state: 'killed', effects: LOSS })], { testRestore: 'unknown' });
  expect(text).toMatch(/Still open[\s\S]*R0 .* was not finished/);
  expect(text).toContain('The last test restore is not known');
});
