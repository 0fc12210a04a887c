import { describe, expect, test } from 'vitest';
import { pasteable, sameCommand, sayingPasteable, typedIn } from '../../../src/cli/typed.ts';
import { nextByDecision } from '../../../src/plans/flow.ts';
import { problemOf } from '../../support/printed.ts';

const LAB = ['--config', 'lab/vlog-dr.yaml', '--cluster', 'sandbox'];

test.each([
  ['a cluster that is called sandbox', ['assess', ...LAB], 'reconfigure 1', LAB.join(' ')],
  [
    'a log that is called sandbox',
    ['log', 'tail', 'sandbox', '--config=a.yaml'],
    'assess',
    '--config a.yaml',
  ],
  ['a flag before the command', ['--config', 'sandbox', 'assess'], 'assess', '--config sandbox'],
  [
    'the sandbox up command',
    ['sandbox', 'up', '--metastore', 'etcd', '--dir', 'x/'],
    'assess',
    '--config x/vlog-dr.yaml',
  ],
  [
    'custom playbook directories',
    ['playbook', 'list', '--playbooks', 'a', '--playbooks=b'],
    'guide',
    '--playbooks a --playbooks b',
  ],
  [
    'custom playbooks, which the next command does not use',
    ['guide', '--playbooks', 'own', ...LAB],
    'assess',
    LAB.join(' '),
  ],
])('carries the typed flags over to the next command: %s', (_, argv, next, flags) => {
  expect(pasteable(`Next: \`vlog-dr ${next}\``, typedIn(argv))).toBe(`Next: \`vlog-dr ${next} ${flags}\``);
});

describe('the advice after a plan', () => {
  const typed = typedIn(['--config', 'my lab.yaml', 'seal', '1', '--plan-out', 'plan.json']);
  const head = {
    kind: 'seal',
    planId: '',
    cluster: { id: '', name: '' },
    actions: [],
    problems: [],
    given: [],
  };

  test.each([
    ['repeats the command with --apply', 'apply', [], "vlog-dr seal --config 'my lab.yaml' 1 --apply"],
    [
      'adds a missing consent',
      'refuse',
      ['--accept-loss 1'],
      "vlog-dr seal --config 'my lab.yaml' 1 --accept-loss 1 --apply",
    ],
    ['is absent if no consent would help', 'refuse', [], undefined],
    ['is absent if there is nothing to do', 'nothing to do', [], undefined],
  ] as const)('%s', (_, decision, needs, expected) => {
    expect(nextByDecision({ ...head, decision, needs }, typed)?.toString()).toBe(expected);
  });
});

test('leaves a sentence unchanged if it contains no marked command', () => {
  const sentence = 'Next: run the same command with care';
  const notes: string[] = [];
  const voices = { reporter: { note: (text: string) => notes.push(text) } } as unknown as Parameters<
    typeof sayingPasteable
  >[0];
  sayingPasteable(voices, typedIn(['assess', ...LAB])).reporter.note(sentence);
  expect(notes).toEqual([sentence]);
});

test('repeats a subcommand in a form that the parser accepts', () => {
  const typed = typedIn(['--config', 'lab.yaml', 'log', 'trim', '1', '--to', '5']);
  expect(problemOf(`${sameCommand(typed, '--apply')}`)).toBeUndefined();
});
