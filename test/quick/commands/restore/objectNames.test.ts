import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readGiven } from '../../../../src/cli/userFiles.ts';
import {
  describeUnmatchedKeys,
  describeUnmatchedWriters,
  resolveKeys,
} from '../../../../src/commands/shared/objectNames.ts';
import { labelObject } from '../../../../src/core/restate/objects/objectState.ts';
import { formatObject } from '../../../../src/core/restate/objects/objectText.ts';
import type { AdminClient } from '../../../../src/engines/restate/history/adminClient.ts';
import { readServiceState } from '../../../../src/engines/restate/history/serviceState.ts';
import { ownTmpdir } from '../../../support/cli.ts';

test.each([
  { key: 'bob@example.com' },
  { key: '' },
  { key: 'all' },
  { key: 'a/b\n\u001b' },
  { key: 'a b', scope: 'acme' },
])('the object %j is found by its label and by its name in a table', (id) => {
  for (const key of [labelObject(id), formatObject(id)])
    expect([...resolveKeys([{ key }], (label) => label === labelObject(id)).labels]).toEqual([
      labelObject(id),
    ]);
});

test('a key that is also the label of another object means itself, and is reported', () => {
  const { labels, ambiguities } = resolveKeys([{ key: 'a%20b' }], () => true);
  expect([[...labels], ambiguities]).toEqual([['a%2520b'], [expect.stringContaining('may also mean a%20b')]]);
});

test('a key that matches nothing gets the closest keys as suggestions', () => {
  const known = ['alice', 'bob', 'bobby'].map((key) => ({ key }));
  expect(describeUnmatchedKeys([{ key: 'bob ' }, { key: 'alcie' }, { key: 'zoe' }], known)).toBe(
    'These keys match no object: bob%20, alcie, zoe. Did you mean bob or alice?',
  );
});

test('a handler, a deployment or a combination that wrote nothing is reported', () => {
  const changes = [
    ['tidy', 'dp_1'],
    ['add', 'dp_2'],
  ].map(([handler, deployment]) => ({
    at: 1,
    call: { invocation: 'inv', object: { key: 'a' }, handler, deployment },
  }));
  const describe = (handlers: string[], deployments: string[]) =>
    describeUnmatchedWriters({ handlers, deployments }, changes).join();
  expect(describe(['tidy'], ['dp_1'])).toBe('');
  expect(describe(['add', 'Tidy'], [])).toMatch(/^No handler named Tidy .* Did you mean tidy\?$/);
  expect(describe([], ['other'])).toContain('The writers include dp_1, dp_2.');
  expect(describe(['tidy'], ['dp_2'])).toContain('No change');
});

test('a file may be UTF-16 in either byte order', async () => {
  const dir = await ownTmpdir();
  onTestFinished(() => rm(dir, { recursive: true }));
  const file = join(dir, 'keys.txt');
  const wide = () => Buffer.from('\uFEFF顧客\r\nbob', 'utf16le');
  for (const bytes of [wide(), wide().swap16()]) {
    await writeFile(file, bytes);
    expect(await readGiven(file)).toBe('顧客\r\nbob');
  }
});

test('many keys are fetched in batches, without the rest of the service', async () => {
  const asked: string[][] = [];
  const query = async (sql: string) => {
    asked.push(sql.match(/(?<=')k\d+/g) ?? []);
    return [];
  };
  const keys = Array.from({ length: 1_200 }, (_, index) => `k${index}`);
  await readServiceState({ query } as unknown as AdminClient, {
    service: 'cart',
    objects: keys.map((key) => ({ key })),
  });
  expect([asked.length, asked.flat()]).toEqual([3, keys]);
});
