import { expect, test } from 'vitest';
import { DecidingScreen } from '../../../src/guide/decision.ts';

const BRIEF = { situation: ['Plan: a new etcd.'], doubts: ['All hosts are installed.'] };
const LOSSLESS = { logs: ['Nothing is lost.'], applications: ['A key is older.'] };

/** Returns a function that shows a plan, and returns what that has printed. */
function open({ interactive = true, ...options } = {}) {
  let said = '';
  const say = (text: string) => {
    said += text;
  };
  const screen = new DecidingScreen({ runner: { say, prompter: { interactive } }, options } as never);
  return (summary: object | undefined, { problems = [], text = 'Title\nWhole plan' } = {}) => {
    said = '';
    screen.show({ plan: { problems }, text, summary } as never);
    return said.replace(/\s+/g, ' ').trim();
  };
}

test('shows each effect, problem and doubt once, in place of the whole plan', () => {
  expect(open()({ effects: LOSSLESS, brief: BRIEF }, { problems: ['A key is older.', 'm2 may run.'] })).toBe(
    'Plan: a new etcd. ! m2 may run. ! All hosts are installed. ' +
      'Your logs Nothing is lost. Other applications A key is older.',
  );
});

test.each([{ interactive: false }, { yes: true }, { answers: {} }, { isVerbose: true }])(
  'shows the whole plan above its effects with %j',
  (options) => {
    expect(open(options)({ effects: LOSSLESS, brief: BRIEF })).toMatch(/^Title Whole plan Your logs/);
  },
);

test.each([BRIEF, undefined])('shows a repeated plan only if it says something new', (brief) => {
  const show = open();
  show({ effects: LOSSLESS, brief }, { problems: ['m2 may run.'] });
  expect(show({ effects: LOSSLESS, brief })).toBe('');
  expect(show({ effects: { logs: ['Log 1 loses positions 5 to 9.'] }, brief })).toContain(
    'loses positions 5 to 9',
  );
  expect(show({ effects: LOSSLESS, brief }, { problems: ['m3 has returned.'] })).toContain(
    'm3 has returned.',
  );
});

test('adds only the steps to a plan without effects, unless more has changed', () => {
  const show = open();
  show(undefined, { text: 'Plan 1\nEnds at 5' });
  expect(show(undefined, { text: 'Plan 2\nEnds at 5\nWhat will be done:\n  1. Seal.' })).toBe(
    'What will be done: 1. Seal.',
  );
  expect(show(undefined, { text: 'Plan 3\nEnds at 4\nWhat will be done:\n  1. Seal.' })).toMatch(
    /^Plan 3 Ends at 4/,
  );
});
