import { describe, expect, test } from 'vitest';
import { chooseCandidates } from '../../../../src/commands/restore/restate/state/candidates.ts';
import { compareWithRun } from '../../../../src/commands/restore/restate/state/undo.ts';
import { type Change, withoutChanges } from '../../../../src/core/restate/objects/objectHistory.ts';
import { hashState, NO_STATE } from '../../../../src/core/restate/objects/objectState.ts';
import { AdminClient } from '../../../../src/engines/restate/history/adminClient.ts';
import { sendWrites } from '../../../../src/engines/restate/history/replaceState.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const id = { key: 'bob' };
const [tea, milk] = ['tea', 'milk'].map((item) => new Map([['items', Buffer.from(item)]]));
const refill = (key: string) => ({ id: { key }, before: NO_STATE, after: tea });

test.each([
  ['tidy add tidy', [expect.stringContaining('other changes: bob.')]],
  ['tidy add checkout', []],
  ['checkout tidy tidy', []],
])(
  'a cart that is empty before and after "%s" is reported only if damage hides a change',
  (calls, unresolved) => {
    const changes = calls.split(' ').map(
      (handler, at): Change => ({
        at,
        call: { invocation: `inv${at}`, object: id, handler, deployment: 'bad' },
        before: NO_STATE,
      }),
    );
    const replayed = new Map([['bob', { ...withoutChanges(id, NO_STATE), changes }]]);
    const chosen = chooseCandidates(
      { before: new Map(), after: new Map(), replayed, doubtful: new Set(), openCalls: [] },
      { criteria: { handlers: ['tidy'], deployments: [] }, areNamed: false },
    );
    expect(chosen).toMatchObject({
      candidates: [],
      unresolved,
      leftOut: { unchanged: 1 - unresolved.length },
    });
  },
);

test('an undo leaves out an object whose repair was ignored after the write of an earlier handler', () => {
  const changes = [{ at: 1, version: hashState(tea), replaced: hashState(NO_STATE) }];
  const replayed = new Map([['bob', { ...withoutChanges(id, tea), changes, hasUnknownWriter: true }]]);
  const run = { service: 'cart', clusterId: '1', positions: [], replacements: [refill('bob')] };
  const since = {
    current: new Map([['bob', { id, state: milk }]]),
    replayed,
    openCalls: [],
    isComplete: true,
  };
  expect(compareWithRun({ ...run, notWritten: new Set(['bob']) }, since).candidates).toEqual([]);
  expect(compareWithRun({ ...run, notWritten: new Set() }, since).candidates).toMatchObject([
    { key: 'bob', status: 'changed again' },
  ]);
});

describe('the writes of a run', () => {
  interface Setup {
    readonly keys?: readonly string[];
    readonly addresses?: readonly string[];
    readonly incompleteLogs?: readonly number[];
    readonly mayHaveSent?: boolean;
    /** The number of the request that is answered with status 503. */
    readonly failsAt?: number;
  }

  /** A write takes a second, and the address `hung` times out. */
  async function send({ keys = ['bob'], addresses = ['up'], incompleteLogs = [], ...setup }: Setup) {
    const clock = new VirtualClock();
    const written: string[] = [];
    let requests = 0;
    const requestAdmin = async (address: string, { body, timeoutMs }) => {
      requests += 1;
      const status = requests === setup.failsAt ? 503 : 202;
      await clock.sleep(address === 'hung' ? timeoutMs + 1 : 1_000);
      if (address === 'hung') throw new Error('timed out');
      if (status === 202) written.push(JSON.parse(body).object_key);
      return { status, text: '' };
    };
    const sender = {
      admin: new AdminClient({ requestAdmin }, addresses),
      clock,
      reporter: { stage: () => ({ update() {}, done() {}, failed() {} }) },
      readChanges: async () => ({ replayed: new Map(), incompleteLogs }),
    };
    const writes = { service: 'cart', replacements: keys.map(refill) };
    const { withheld } = await sendWrites(sender, writes, { mayHaveSent: setup.mayHaveSent ?? false });
    return { written, withheld };
  }

  test('reach the last address when the others hang', async () => {
    expect(await send({ addresses: ['hung', 'hung', 'up'] })).toEqual({ written: ['bob'], withheld: [] });
  });

  test('fail when every address hangs', async () => {
    await expect(send({ addresses: ['hung', 'hung'] })).rejects.toThrow('timed out');
  });

  test('are retried when one fails late in a long batch', async () => {
    const keys = Array.from({ length: 400 }, (_, index) => `cart${index}`);
    expect((await send({ keys, failsAt: 390 })).written.sort()).toEqual(keys.toSorted());
  });

  test('are sent despite an incomplete log if none was sent before', async () => {
    expect(await send({ incompleteLogs: [0] })).toEqual({ written: ['bob'], withheld: [] });
  });

  test('are withheld if an incomplete log may hide an earlier attempt', async () => {
    expect(await send({ incompleteLogs: [0], mayHaveSent: true })).toEqual({ written: [], withheld: [id] });
  });
});
