import { expect, test } from 'vitest';
import { showWhileSlow } from '../../../../src/commands/assess/command.ts';
import { NodeObserver } from '../../../../src/engines/restate/client/nodeObserver.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const FROZEN = { ms: 10_000, kind: 'silent' };

function watch() {
  const clock = new VirtualClock();
  const node = { ...FROZEN };
  const ask = async (address: string) => {
    const { ms, kind } = node;
    await clock.sleep(ms);
    return { address, answer: { kind } };
  };
  const observer = new NodeObserver(ask, clock, 5_000);
  const observe = async () => {
    const began = clock.now();
    const { answer } = await observer.observe('http://n1/');
    return [answer.kind, clock.now() - began];
  };
  return { clock, node, observe };
}

test('only the first observation waits for the timeouts of a frozen node', async () => {
  const { observe } = watch();
  expect(await observe()).toEqual(['silent', 10_000]);
  for (let count = 0; count < 50; count += 1) expect((await observe())[1]).toBeLessThanOrEqual(500);
});

test('a node that is back is noticed at once', async () => {
  const { node, observe } = watch();
  await observe();
  Object.assign(node, { ms: 10, kind: 'answered' });
  expect(await observe()).toEqual(['answered', 10]);
});

test('a node that is back, but slow, gets its full time after its first answer', async () => {
  const { clock, node, observe } = watch();
  await observe();
  Object.assign(node, { ms: 3_000, kind: 'answered' });
  await observe();
  await clock.sleep(3_000);
  expect(await observe()).toEqual(['answered', 3_000]);
});

test.for([
  ['refused the connection', 1, 0],
  ['timed out long ago', 10_000, 60_000],
] as const)('a node that %s gets its full time', async ([, ms, pauseMs]) => {
  const { clock, node, observe } = watch();
  node.ms = ms;
  await observe();
  await clock.sleep(pauseMs);
  Object.assign(node, { ms: 3_000, kind: 'answered' });
  expect(await observe()).toEqual(['answered', 3_000]);
});

test.for([
  [1_000, []],
  [10_000, [2_000, 10_000]],
] as const)('an assessment of %i ms shows a stage during %j', async ([ms, expected]) => {
  const clock = new VirtualClock();
  const began = clock.now();
  const times: number[] = [];
  const record = () => times.push(clock.now() - began);
  const reporter = { ...silentReporter, stage: () => record() && { done: record } };
  await showWhileSlow({ clock, reporter, prompter: { interactive: true } }, clock.sleep(ms));
  expect(times).toEqual(expected);
});
