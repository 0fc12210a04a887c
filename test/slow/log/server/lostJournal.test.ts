import { rm } from 'node:fs/promises';
import { afterEach, expect, test } from 'vitest';
import { dataFile, openDatabases } from '../../../../src/log/server/lmdb/open.ts';
import { encodeRecord, KEYS } from '../../../../src/log/server/lmdb/records.ts';
import { CliSandbox } from '../../../support/cli.ts';

interface Assessment {
  readonly findings: readonly { code: string; severity: string; next?: string }[];
  readonly logs: readonly { segments: readonly { logletId: string }[] }[];
}

let sandbox: CliSandbox;
afterEach(() => sandbox.down());

/** Starts three servers. Segment 0 holds 20 entries, and the open segment 1 holds 30. */
async function start(): Promise<void> {
  sandbox = await CliSandbox.up('--servers', '3');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '30');
}

/** Leaves a store that needs a journal and has none. With `isFlushed`, that journal held no entry. */
async function loseJournal(id: string, isFlushed: boolean): Promise<void> {
  await sandbox.must(0, 'sandbox', 'kill', id);
  if (isFlushed) for (const verb of ['start', 'kill']) await sandbox.must(0, 'sandbox', verb, id);
  await rm(sandbox.file('data', id, 'append.journal'), { force: true });
  // The server removes its mark when it is idle, which depends on timing.
  const { root, records } = openDatabases(dataFile(sandbox.file('data', id)), false);
  records.putSync(KEYS.owner, encodeRecord({ journal: { id: 1, from: 1 } }));
  await root.close();
}

async function loseAllJournals(): Promise<void> {
  for (const id of ['s1', 's2', 's3']) await loseJournal(id, true);
}

async function followAdvice(): Promise<string[]> {
  const commands = [];
  for (let count = 0; count < 4; count += 1) {
    const { findings } = JSON.parse((await sandbox.run(['assess', '--json'])).stdout) as Assessment;
    const next = findings.find(({ code }) => code === 'RECORDS_DAMAGED')?.next;
    if (next === undefined) break;
    commands.push(next);
    await sandbox.must(0, ...next.split(' ').slice(1), '--apply', '--yes');
  }
  return commands;
}

async function expectAllEntries(): Promise<void> {
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '5');
  const { stdout } = await sandbox.must(0, 'log', 'read', '1');
  expect(stdout.trimEnd().split('\n')).toHaveLength(55);
  expect((await sandbox.run(['verify', '--acked', sandbox.file('acked.jsonl')])).code).toBeOneOf([0, 3]);
}

test('repairs a server that has lost its journal, and then serves the log from it alone', async () => {
  await start();
  await loseJournal('s2', false);
  await sandbox.must(0, 'sandbox', 'start', 's2');
  expect((await followAdvice())[0]).toBe('vlog-dr reconfigure 1');
  await sandbox.must(0, 'repair', '--apply', '--yes');
  await sandbox.must(0, 'verify', '--acked', sandbox.file('acked.jsonl'));
  await sandbox.must(0, 'assess');
  await sandbox.must(0, 'sandbox', 'kill', 's1', 's3');
  const { stdout } = await sandbox.must(0, 'log', 'read', '1', '--to', '50');
  expect(stdout.trimEnd().split('\n')).toHaveLength(50);
});

test('never seals with a partial copy, but waits for an intact member', async () => {
  await start();
  await loseJournal('s2', false);
  await sandbox.must(0, 'sandbox', 'start', 's2');
  await sandbox.must(0, 'sandbox', 'kill', 's1', 's3');
  expect(JSON.parse((await sandbox.run(['seal', '1', '--json'])).stdout)).toMatchObject({ sealable: false });
  const rebuilt = await sandbox.run(['rebuild-metastore', '--from-loglets', '--json']);
  expect(JSON.parse(rebuilt.stdout).logs[0].verdict).toBe('unproven');
  await sandbox.must(0, 'sandbox', 'start', 's1', 's3');
  await expectAllEntries();
});

test('keeps the entries of partial copies when the operator accepts the loss of all journals', async () => {
  await start();
  await loseAllJournals();
  await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3');
  expect((await sandbox.run(['reconfigure', '1', '--apply', '--yes'])).code).toBeGreaterThan(3);
  const { stdout } = await sandbox.must(3, 'seal', '1', '--accept-loss', '1', '--apply', '--yes');
  expect(stdout).toContain('starting at 50 may be missing');
  await sandbox.run(['reconfigure', '1', '--apply', '--yes']);
  expect(await followAdvice()).toEqual(['vlog-dr repair']);
  await expectAllEntries();
  await sandbox.must(0, 'assess');
});

test('exports partial copies, and rebuilds a lost MetaStore from them', async () => {
  await start();
  const { logs } = await sandbox.json<Assessment>(0, 'assess');
  await loseAllJournals();
  const from = ['--loglet', logs[0].segments[1].logletId, '--from-data-dir', sandbox.file('data', 's1')];
  const { stdout } = await sandbox.must(0, 'log', 'export', '1', ...from);
  expect(stdout.trimEnd().split('\n')).toHaveLength(30);
  await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3');
  await sandbox.must(0, 'sandbox', 'lose-metastore');
  const rebuild = ['rebuild-metastore', '--from-loglets', '--old-metastore-destroyed', '--apply', '--yes'];
  await sandbox.must(4, ...rebuild);
  await sandbox.must(3, ...rebuild, '--accept-loss', '1');
  await followAdvice();
  await expectAllEntries();
});
