import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { GLOBAL_OPTIONS, parseCommandLine } from '../../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../../src/commandTable.ts';
import { ERROR_CATALOGUE, type ErrorCode, EXIT } from '../../../../src/core/errorCatalogue.ts';
import { DrError } from '../../../../src/core/errors.ts';
import { runMain } from '../../../support/inProcess.ts';

let dir: string;
let config: string;
/** Writes a configuration whose servers are on ports where nothing listens. */
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-fuzz-'));
  config = join(dir, 'vlog-dr.yaml');
  await writeFile(
    config,
    `cluster: {name: c, id: 00000000-0000-4000-8000-0000000000c1}
metaStore: {kind: file, endpoints: ["http://127.0.0.1:1"]}
logServers:
  - {id: s1, url: "http://127.0.0.1:2", location: r/z}
  - {id: s2, url: "http://127.0.0.1:3", location: r/z}
repository: {url: "file://${dir}/repository", mode: best-effort}
nodesetSize: 2
timeouts: {requestMs: 200, appendMs: 400}
`,
  );
});
afterAll(() => rm(dir, { recursive: true, force: true }));

const NASTY = [
  ...[
    '',
    ' ',
    '-',
    '--',
    '-1',
    '0',
    '1e9',
    '9223372036854775808',
    'NaN',
    '\u0000',
    '../..',
    '/dev/null',
    '/proc/x/y',
  ],
  ...[
    's1,s1',
    's1,,s2',
    ',',
    'count:0',
    'count:-1',
    'any-of:',
    'spread:zone=,copies=',
    '__proto__',
    'constructor',
  ],
  ...[
    'http://',
    'etcd+http://x',
    'file://',
    's3://',
    'http://127.0.0.1:0',
    '\ud800',
    '\0',
    'x'.repeat(300),
    '%00',
    '$(x)',
  ],
];
const word = fc.oneof(
  fc.constantFrom(...NASTY),
  fc.string({ maxLength: 20 }),
  fc.constantFrom('1', 's1', '10'),
);
const flag = (flags: string) => flags.split(/[ ,]/).find((part) => part.startsWith('--')) ?? '';

function commandLines(paths: readonly string[]): fc.Arbitrary<string[]> {
  return fc.constantFrom(...paths).chain((path) => {
    const { options = [], args } = COMMAND_TABLE.commands.find((one) => one.path === path) ?? {};
    const known = [...options, ...GLOBAL_OPTIONS]
      .map(([flags]) => flags)
      .filter((flags) => !HELD_BACK.includes(flag(flags)));
    const option = fc
      .tuple(fc.constantFrom('--json', ...known), word)
      .map(([flags, value]) => (/[<[]/.test(flags) ? [flag(flags), value] : [flag(flags)]));
    const given = fc.array(word, { maxLength: args === undefined ? 1 : 3 });
    return fc
      .tuple(given, fc.array(option, { maxLength: 5 }))
      .map(([words, flags]) => [...path.split(' '), ...words, ...flags.flat()]);
  });
}

/**
 * Flags that the fuzzer must not use. Some run until they are stopped, others would write to a fuzzed path,
 * and `--config` would replace the configuration of the unreachable cluster.
 */
const HELD_BACK = [
  '--watch',
  '--follow',
  '--when-left-alone',
  '--config',
  '--html',
  '--out',
  '--plan-out',
  '--state-dir',
  '--chain-cache',
];

test('every command line is either parsed or rejected with E_USAGE', async () => {
  const any = fc.oneof(
    commandLines(COMMAND_TABLE.commands.map(({ path }) => path)),
    fc.array(word, { maxLength: 8 }),
  );
  await fc.assert(
    fc.asyncProperty(any, async (argv) => {
      try {
        await parseCommandLine(COMMAND_TABLE, argv, { version: '0', columns: 80 });
      } catch (error) {
        expect(error).toBeInstanceOf(DrError);
        expect(error).toMatchObject({ code: 'E_USAGE' });
      }
    }),
    { numRuns: 800 },
  );
});

test.each(['\0', '\ud800'])('rejects an argument that cannot appear in a path or URL: %j', (log) => {
  const argv = ['backups', 'verify', '--log', log];
  expect(() => parseCommandLine(COMMAND_TABLE, argv, { version: '0', columns: 80 })).toThrow(DrError);
});

/** The commands that start no process on this machine. */
const ASKING = COMMAND_TABLE.commands
  .map(({ path }) => path)
  .filter((path) => !/^(sandbox|serve|drill run|init)/.test(path));

/**
 * Each of these commands looks something up by name. Every JavaScript object has properties with these two
 * names.
 */
const NAMES_OF_ALL_OBJECTS = ['__proto__', 'constructor'].flatMap((name): [string[]][] => [
  [['schema', name]],
  [['completion', name]],
  [['completion', 'names', name]],
  [['assess', '--cluster', name]],
]);

test('commands with random arguments on an unreachable cluster never exit with an unexpected error', async () => {
  await fc.assert(
    fc.asyncProperty(commandLines(ASKING), async (argv) => {
      const given = ['--config', config, '--state-dir', join(dir, 'state'), '--no-input', '--json'];
      const { code, stdout } = await runMain([...argv, ...given], {
        cwd: dir,
        signal: AbortSignal.timeout(60_000),
      });
      expect(code, stdout).not.toBe(EXIT.unexpected);
      expect(code, stdout).not.toBe(EXIT.interrupted);
      if (!stdout.startsWith('{')) return;
      const { error } = JSON.parse(stdout) as { error?: { code: ErrorCode; message: string } };
      if (error === undefined) return;
      expect(code).toBe(ERROR_CATALOGUE[error.code].exit);
      expect(error.message).not.toMatch(/TypeError|undefined|\[object/);
    }),
    { numRuns: 300, examples: NAMES_OF_ALL_OBJECTS },
  );
}, 300_000);
