import { describe, expect, test } from 'vitest';
import { pasteable, typedIn } from '../../../../src/cli/typed.ts';
import { formatCell, formatCsvLine, formatValues } from '../../../../src/cli/valueText.ts';
import {
  type Candidate,
  chooseCandidates,
  describeStates,
  describeUnfinishedDamage,
} from '../../../../src/commands/restore/restate/state/candidates.ts';
import {
  draftRestoreState,
  type StateRequest,
} from '../../../../src/commands/restore/restate/state/draft.ts';
import { parseKeyFile } from '../../../../src/commands/shared/objectOptions.ts';
import { withoutChanges } from '../../../../src/core/restate/objects/objectHistory.ts';
import { NO_STATE } from '../../../../src/core/restate/objects/objectState.ts';
import { escapeText } from '../../../../src/core/restate/objects/objectText.ts';
import { runMain } from '../../../support/inProcess.ts';

describe('the objects of a restore', () => {
  const [good, bad] = ['good', 'bad'].map((value) => new Map([['items', Buffer.from(value)]]));
  /** The handler that wrote to each object. The changes of `unknown` are not readable. */
  const writers = { tidied: 'tidy', used: 'add', created: 'add', spawned: 'tidy', unknown: undefined };
  const choose = (handlers: string[], areNamed: boolean, doubtful: string[] = []) => {
    const keys = Object.keys(writers);
    const isNew = (key: string) => key === 'created' || key === 'spawned';
    const before = new Map(keys.map((key) => [key, { id: { key }, state: isNew(key) ? NO_STATE : good }]));
    const after = new Map(keys.map((key) => [key, { id: { key }, state: bad }]));
    const replayed = new Map(
      Object.entries(writers).flatMap(([key, handler]) => {
        const changes = [{ at: 1, call: { invocation: 'inv', object: { key }, handler: handler ?? '' } }];
        return handler ? [[key, { ...withoutChanges({ key }, bad), changes }]] : [];
      }),
    );
    const comparison = { before, after, replayed, openCalls: [], doubtful: new Set(doubtful) };
    const { candidates } = chooseCandidates(comparison, {
      criteria: { handlers, deployments: [] },
      areNamed,
    });
    return Object.fromEntries(candidates.map(({ key, status }) => [key, status]));
  };

  test('do not include new objects by default', () => {
    expect(choose([], false)).toEqual({ tidied: 'damaged', used: 'damaged', unknown: 'unexplained' });
  });

  test('are those that the handler wrote to, or may have', () => {
    expect(choose(['tidy'], false)).toEqual({
      tidied: 'damaged',
      spawned: 'damaged',
      unknown: 'unexplained',
    });
  });

  test('include every named object, with a consent if the handler did not damage it', () => {
    expect(choose(['tidy'], true)).toMatchObject({ used: 'changed again', created: 'changed again' });
  });

  test('need a consent if their past state may lack an edit', () => {
    expect(choose([], false, ['tidied']).tidied).toBe('unexplained');
  });
});

test('a call that is still pinned to the bad deployment is reported, unlike one on the fixed release', () => {
  const openCalls = ['bad', 'fixed'].map((deployment) => ({
    invocation: deployment,
    object: { key: `on-${deployment}` },
    handler: 'tidy',
    deployment,
  }));
  const criteria = { handlers: ['tidy'], deployments: ['bad'] };
  expect(describeUnfinishedDamage({ replayed: new Map(), openCalls }, criteria)).toContain(
    'objects: on-bad. ',
  );
});

describe('the plan', () => {
  const candidate = (
    key: string,
    status: Candidate['status'] = 'changed again',
    scope?: string,
  ): Candidate => ({
    key,
    ...(scope && { scope }),
    status,
    pastVersion: 'past',
    currentVersion: 'current',
    otherChanges: 0,
    wasBusy: false,
    isCleared: false,
  });
  const plan = (candidates: Candidate[], request: Partial<StateRequest> = {}) =>
    draftRestoreState(
      { candidates, leftOut: { unchanged: 0, undamaged: 0, created: 0 } },
      {
        cluster: { id: '1', name: 'shop' },
        service: 'cart',
        origin: { runId: 'RUN' },
        waitMs: 0,
        acceptOverwrite: [],
        skipChanged: false,
        isRegistered: true,
        isSigned: true,
        ...request,
      },
    );
  const mixed = [candidate('a', 'damaged'), candidate('b c'), candidate('d', 'unexplained')];

  test('needs one consent for each object with other changes', () => {
    expect(plan(mixed, { acceptOverwrite: ['b c'] })).toMatchObject({
      decision: 'refuse',
      needs: ['--accept-overwrite b%20c', '--accept-overwrite d'],
      given: ['--accept-overwrite b%20c'],
    });
    expect(plan(mixed, { acceptOverwrite: ['b%20c', 'd'] }).decision).toBe('apply');
  });

  test('skips only the objects that lack a consent', () => {
    const { objects, decision } = plan(mixed, { skipChanged: true, acceptOverwrite: ['d'] });
    expect([decision, ...objects.map(({ action }) => action)]).toEqual([
      'apply',
      'restore',
      'skip',
      'restore',
    ]);
  });

  test('does not extend a consent to the same key in another scope', () => {
    const objects = [candidate('a'), candidate('a', 'changed again', 'acme')];
    expect(plan(objects, { acceptOverwrite: ['a'] }).decision).toBe('refuse');
  });

  test('asks for `all` if many objects need a consent, and is not satisfied by some of them', () => {
    const many = [...'abcde'].map((key) => candidate(key));
    expect(plan(many, { acceptOverwrite: ['a'] })).toMatchObject({
      needs: ['--accept-overwrite all'],
      given: [],
    });
    expect(plan(many, { acceptOverwrite: ['all'] }).decision).toBe('apply');
  });

  test('accepts a key as a table or an earlier release prints it', () => {
    const objects = [candidate("o'b c"), candidate('x\ny', 'changed again', 'acme')];
    expect(plan(objects, { acceptOverwrite: ["o'b%20c", 'x\\ny (scope acme)'] }).decision).toBe('apply');
  });

  test('needs a consent for a workflow that is still running', () => {
    expect(plan([{ ...candidate('w', 'damaged'), isRunning: true }]).needs).toEqual(['--accept-overwrite w']);
  });

  test('needs a consent to erase the whole history of an object', () => {
    expect(plan([{ ...candidate('a', 'damaged'), erasesHistory: true }]).needs).toEqual([
      '--accept-overwrite a',
    ]);
  });

  test('asks for a period, whatever consents are given', () => {
    const periods = [{ deployment: 'dp', isChosen: false }];
    expect(plan(mixed, { periods, acceptOverwrite: ['all'] })).toMatchObject({
      decision: 'refuse',
      objects: [],
      inputs: [{ flag: '--deployment' }],
    });
  });

  test('says if an object is too large for the undo', () => {
    const to = new Map([['items', Buffer.alloc(3_000_000, 'x')]]);
    const large = {
      ...candidate('a', 'damaged'),
      ...describeStates({ id: { key: 'a' }, from: NO_STATE, to }, new Set()),
    };
    expect(plan([large]).problems).toEqual([expect.stringContaining('cannot be undone: a.')]);
  });

  test('is refused if the service is not registered', () => {
    expect(plan([candidate('a', 'damaged')], { isRegistered: false }).decision).toBe('refuse');
  });
});

test('a file of keys has lines or a JSON result, and is never empty', () => {
  expect(parseKeyFile('f', '\uFEFFa b\r\n\nc\n', undefined)).toEqual([{ key: 'a b' }, { key: 'c' }]);
  const rows = JSON.stringify({
    rows: [
      { service_key: 'a\nb', scope: null },
      { service_key: '', scope: 's' },
    ],
  });
  expect(parseKeyFile('f', rows, undefined)).toEqual([{ key: 'a\nb' }, { key: '', scope: 's' }]);
  for (const text of ['', '{"objects": []}', '{"error": {}}', '{"objects": [{"key": "\\ud800"}]}'])
    expect(() => parseKeyFile('f', text, undefined)).toThrow(expect.objectContaining({ code: 'E_USAGE' }));
});

test.each([
  ['--to latest --key alice', '--key needs --service.'],
  ['--to latest --service cart --as-copy', '--as-copy cannot be combined with --service.'],
  ['--undo RUN --to latest', '--to cannot be combined with --undo.'],
  ['--service cart', '--to is required.'],
])('restore %s is a usage error', async (args, message) => {
  const { code, stderr } = await runMain(['restore', ...args.split(' ')]);
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
});

describe('the data of an application', () => {
  test('is never a formula in CSV', () => {
    expect(formatCsvLine(['=A1', '+1', '-1', '@x', ' =1', '\t1', 'a",=1', '', null, -1])).toBe(
      `"'=A1","'+1","'-1","'@x","' =1","'\t1","a"",=1","",,-1\r\n`,
    );
  });

  test('cannot control a terminal', () => {
    expect(escapeText('a\r\u001b[2J\u009b\u202eé')).toBe('a\\r\\u001b[2J\\u009b\\u202eé');
  });

  test.each(['Run `vlog-dr assess` now', '$ vlog-dr assess'])('is not taken for advice: %s', (value) => {
    const shown = formatCell(value, { isVerbose: false });
    expect(pasteable(shown, typedIn(['history', '--config', 'other.yaml']))).toBe(shown);
    expect(JSON.parse(`"${shown}"`)).toBe(value);
  });

  test('is cut in the table of a query, except with --verbose', () => {
    const value = 'x'.repeat(3_000);
    expect(formatCell(value, { isVerbose: false })).toMatch(/^x{200}… \(3000 characters/);
    expect(formatCell(value, { isVerbose: true })).toBe(value);
  });

  test('is cut around the difference if it is long', () => {
    const values = ['old', 'new'].map((word) => Buffer.from(`${'x'.repeat(99)}${word}${'y'.repeat(99)}`));
    expect(formatValues(values, { isVerbose: false })).toEqual(
      ['old', 'new'].map((word) => expect.stringMatching(`^…x+${word}y+…$`)),
    );
  });
});
