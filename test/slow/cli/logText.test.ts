import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { exportedLine } from '../../../src/core/codec/exportedEntry.ts';
import { logletId } from '../../../src/core/ids.ts';
import { LIMITS } from '../../../src/core/limits.ts';
import { CliSandbox } from '../../support/cli.ts';
import { type InProcessOptions, runMain } from '../../support/inProcess.ts';

let sandbox: CliSandbox;
beforeAll(async () => {
  sandbox = await CliSandbox.up('--servers', '3');
}, 600_000);
afterAll(() => sandbox.down());

function run(args: readonly string[], options?: InProcessOptions) {
  return runMain([...args, '--config', sandbox.file('vlog-dr.yaml')], options);
}

/** Runs `log append`, and returns its result with the entries that the log has gained. */
async function append(stdin: string | Uint8Array, ...flags: string[]) {
  const from = (await run(['log', 'tail', '1'])).stdout.trim();
  const { code, stderr } = await run(['log', 'append', '1', ...flags], { stdin });
  const { stdout } = await run(['log', 'read', '1', '--from', from, '--json']);
  const { entries } = JSON.parse(stdout) as { entries: { text?: string }[] };
  return { code, stderr, from, entries: entries.map(({ text }) => text) };
}

function exported(text: string): string {
  const entry = { position: 7n, payload: Buffer.from(text), crc: 0 };
  return [...exportedLine(entry, { logletId: logletId('A'), acknowledged: 'yes' })].join('');
}

const BOM = '\ufeff';
const TEXTS = ['paid 1 €', '', `${BOM}paid 3`];
const EXPORT = TEXTS.map(exported).join('');

function utf16(text: string): Buffer {
  return Buffer.from(text, 'utf16le');
}

describe('log append --exported', () => {
  test.each([
    ['blank lines', `\n${EXPORT.replace('\n', '\n \t\n')}\n`],
    ['CRLF', `${EXPORT}\n`.replaceAll('\n', '\r\n')],
    ['a byte-order mark', `${BOM}${EXPORT}`],
    ['the byte-order marks of joined files', TEXTS.map((text) => `${BOM}${exported(text)}`).join('')],
    ['no final newline', EXPORT.trimEnd()],
  ])('accepts an export with %s', async (_, input) => {
    expect(await append(input, '--exported')).toMatchObject({ code: 0, entries: TEXTS });
  });

  const asLine5 = (line: string | Uint8Array) =>
    Buffer.concat([Buffer.from(`${EXPORT}\n`), Buffer.from(line)]);

  test.each([
    [
      'an edited text',
      asLine5(exported('old').replace('"old"', '"new"')),
      /Line 5 .*`text`.*delete `sha256` and `base64`/s,
    ],
    ['an edited base64', asLine5(exported('old').replace('b2xk', 'bmV3')), /Line 5 .*`base64`/],
    ['an edited digest', asLine5(exported('old').replace('"sha256":"', '"sha256":"0')), /Line 5 .*`sha256`/],
    ['a truncated line', asLine5(exported('old').slice(0, 40)), /Line 5 .*not JSON/],
    ['a line without an entry', asLine5('{"position":"7"}'), /Line 5 .*neither `text` nor `base64`/],
    ['a text that is a number', asLine5('{"text":10}'), /Line 5 .*text/],
    ['half of a character', asLine5('{"text":"\\ud83d"}'), /Line 5 .*Unicode/],
    ['Latin-1', asLine5(Buffer.from('{"text":"café"}', 'latin1')), /Line 5 .*UTF-8/],
    ['an oversized entry', asLine5(`{"text":"${'x'.repeat(LIMITS.entryBytes + 1)}"}`), /Line 5 .*at most/],
    ['UTF-16', utf16(`${BOM}${EXPORT}`), /UTF-16/],
    ['UTF-16 without a mark', utf16(EXPORT), /UTF-16/],
  ])('appends nothing if the export has %s', async (_, input, reason) => {
    const result = await append(input, '--exported');
    expect(result).toMatchObject({ code: 2, entries: [], stderr: expect.stringMatching(reason) });
    expect(result.stderr).toContain('Nothing was appended.');
  });

  test('appends an edited text once the fields that contradict it are deleted', async () => {
    const edited = exported('old').replace(/"sha256".*/, '"text":"new"}');
    expect(await append(edited, '--exported')).toMatchObject({ code: 0, entries: ['new'] });
  });

  test('checks an export that is too large to keep in memory before it appends any of it', async () => {
    const texts = Array.from({ length: 10 }, (_, index) => String(index).repeat(1_000_000));
    const large = texts.map(exported).join('');
    expect(await append(`${large}oops\n`, '--exported')).toMatchObject({ code: 2, entries: [] });
    const { code, entries } = await append(large, '--exported');
    expect([code, entries.join() === texts.join()]).toEqual([0, true]);
  });
});

describe('log append', () => {
  test('drops a byte-order mark only at the start of the input, and keeps blank lines', async () => {
    const entries = ['a', '', `${BOM}b`];
    expect(await append(`${BOM}a\r\n\r\n${BOM}b\r\n`)).toMatchObject({ code: 0, entries });
  });

  test.each([
    ['little', utf16(`${BOM}a\r\nb\r\n`)],
    ['big', utf16(`${BOM}a\r\nb\r\n`).swap16()],
  ])('rejects %s-endian UTF-16 by name', async (_, input) => {
    const stderr = expect.stringMatching(/UTF-16.*Nothing was appended/);
    expect(await append(input)).toMatchObject({ code: 2, entries: [], stderr });
  });
});

describe('log read', () => {
  const entry = 'é\t\u001b]0;title\u0007\u009b2J\rover\u202e';
  const read = async (options: InProcessOptions, ...flags: string[]) => {
    const { from } = await append(`${entry}\n`);
    return (await run(['log', 'read', '1', '--from', from, ...flags], options)).stdout;
  };

  test('writes control characters to a pipe unchanged', async () => {
    expect(await read({})).toBe(`${entry}\n`);
  });

  test('escapes control characters on a terminal', async () => {
    expect(await read({ isTerminal: true })).toBe('é\t\\u001b]0;title\\u0007\\u009b2J\\rover\\u202e\n');
  });

  test('prints the same JSON value on a terminal, without control characters', async () => {
    const printed = await read({ isTerminal: true }, '--json');
    expect(printed.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);
    expect(JSON.parse(printed)).toMatchObject({ entries: [{ text: entry }] });
  });
});

/** Makes a process print its status, which has its peak memory. `maxRSS` would include that of its parent. */
const PRINT_STATUS =
  "import { readFileSync } from 'node:fs';" +
  "process.on('exit', () => console.error(readFileSync('/proc/self/status', 'utf8')));";

test.runIf(process.platform === 'linux')('appends the longest exported lines within 500 MB', async () => {
  // One character outside Latin-1 doubles the memory of the whole line.
  const stdin = exported('€'.padEnd(LIMITS.entryBytes - 2, '\u0001')).repeat(4);
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(PRINT_STATUS)}` };
  await sandbox.must(0, 'log', 'create', 'long-lines');
  const { code, stderr } = await sandbox.run(['log', 'append', 'long-lines', '--exported'], { stdin, env });
  expect(code).toBe(0);
  expect(Number(/VmHWM:\s*(\d+) kB/.exec(stderr)?.[1]) * 1024).toBeLessThan(500e6);
});

test('log append refuses a directory as its input', () => {
  const command = '"$0" bin/vlog-dr.js log append 1 --config "$1" < src';
  const { status, stderr } = spawnSync('sh', ['-c', command, process.execPath, sandbox.file('vlog-dr.yaml')]);
  expect([status, String(stderr)]).toEqual([2, expect.stringContaining('stdin is a directory')]);
});
