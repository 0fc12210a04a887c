import { spawnSync } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { RESULT_SCHEMAS } from '../../../src/schemas.ts';
import { runCli } from '../../support/cli.ts';
import { runMain, validated } from '../../support/inProcess.ts';

let dir = '';
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-cli-'));
});
afterAll(() => rm(dir, { recursive: true }));

/** Commands that print no result document, because they run a server or print a script or a schema. */
const WITHOUT_DOCUMENT = ['serve logserver', 'serve metastore', 'schema', 'completion'];
/** Commands that print the result document of the plan that they apply. */
const AS_THEIR_PLAN = ['apply', 'runs resume'];

/**
 * Lists the modules that a command ran. V8 coverage names each library file, and counts the calls of each
 * function in the bundle, where a module is a function.
 */
async function modulesRun(...args: string[]): Promise<string[]> {
  const coverage = await mkdtemp(join(dir, 'coverage-'));
  const { code } = await runCli(args, { env: { NODE_V8_COVERAGE: coverage } });
  expect(code).toBe(0);
  const [file = ''] = await readdir(coverage);
  const { result } = JSON.parse(await readFile(join(coverage, file), 'utf8')) as Coverage;
  const functions = result.filter(({ url }) => url.endsWith('main.cjs')).flatMap((one) => one.functions);
  const libraries = result.map(({ url }) => /node_modules\/.*/.exec(url)?.[0] ?? '');
  return functions
    .filter(
      ({ functionName, ranges }) => /^(src|node_modules)\//.test(functionName) && ranges[0]?.count !== 0,
    )
    .map(({ functionName }) => functionName)
    .concat(libraries);
}

interface Coverage {
  readonly result: readonly {
    readonly url: string;
    readonly functions: readonly {
      readonly functionName: string;
      readonly ranges: readonly { readonly count: number }[];
    }[];
  }[];
}

test('--version and --help load no heavy dependencies or application code', async () => {
  for (const flag of ['--version', '--help']) {
    const run = (await modulesRun(flag)).join('\n');
    expect(run).toContain('commander');
    expect(run).not.toMatch(/aws-sdk|smithy|fastify|lmdb|undici|zod|inquirer|ora\/|cli-table3|yaml|src\/app/);
  }
});

test('a command still runs when the directory of the compile cache cannot be created', async () => {
  const XDG_CACHE_HOME = join(dir, 'not-a-directory');
  await writeFile(XDG_CACHE_HOME, '');
  expect(await runCli(['--version'], { env: { XDG_CACHE_HOME } })).toMatchObject({ code: 0, stderr: '' });
});

test('every declared command can be loaded', async () => {
  for (const spec of COMMAND_TABLE.commands) {
    const command = await spec.load();
    expect([spec.path, typeof command]).toEqual([spec.path, 'function']);
  }
});

test('every command has help, and every document has a schema', async () => {
  const { stdout } = await runMain(['--help']);
  for (const { path } of COMMAND_TABLE.commands) {
    expect(stdout).toMatch(new RegExp(`^  ${path.split(' ')[0]}\\b`, 'm'));
    if (!WITHOUT_DOCUMENT.includes(path) && !AS_THEIR_PLAN.includes(path))
      expect(Object.keys(RESULT_SCHEMAS)).toContain(path.replace(' ', '-'));
  }
});

test('schema prints a JSON Schema for each name that it lists', async () => {
  const { stdout } = await runMain(['schema']);
  const names = stdout.trim().split('\n');
  expect(names).toEqual([...Object.keys(RESULT_SCHEMAS), 'config'].sort());
  const printed = await runMain(['schema', 'drill', 'run']);
  expect(JSON.parse(printed.stdout)).toMatchObject({ $schema: expect.stringContaining('json-schema') });
});

const CONFIG = `cluster: {name: c, id: 0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d}
metaStore: {kind: file, endpoints: ['http://127.0.0.1:1']}
logServers: [{id: s1, url: 'http://127.0.0.1:1', location: eu/a/1}]
timeouts: {requestMs: 500, appendMs: 500}
`;

const FAILURES: [what: string, args: string[], code: number, error: string][] = [
  ['no such command', ['rebuild-everything'], 2, 'E_USAGE'],
  ['no such flag', ['log', 'tail', '1', '--fast'], 2, 'E_USAGE'],
  ['a missing argument', ['log', 'tail'], 2, 'E_USAGE'],
  ['an empty --config value', ['assess', '--config', ''], 2, 'E_USAGE'],
  ['a command group without a subcommand', ['log'], 2, 'E_USAGE'],
  ['a count that is not a number', ['sandbox', 'up', '--dir', 'x', '--servers', 'many'], 2, 'E_USAGE'],
  [
    'more zones than servers',
    ['sandbox', 'up', '--dir', 'x', '--servers', '2', '--zones', '3'],
    2,
    'E_USAGE',
  ],
  ['a negative position', ['log', 'read', '1', '--from', '-1', '--config', 'good.yaml'], 2, 'E_USAGE'],
  ['no such schema', ['schema', 'nothing'], 2, 'E_USAGE'],
  ['no such shell', ['completion', 'cmd'], 2, 'E_USAGE'],
  ['no such scenario', ['drill', 'run', 'picnic'], 2, 'E_USAGE'],
  ['no configuration', ['runs', 'list'], 2, 'E_CONFIG'],
  ['a missing configuration file', ['runs', 'list', '--config', 'none.yaml'], 2, 'E_CONFIG'],
  ['a configuration that is not valid YAML', ['runs', 'list', '--config', 'bad.yaml'], 2, 'E_CONFIG'],
  [
    'a --cluster that differs from the configuration',
    ['runs', 'list', '--config', 'good.yaml', '--cluster', 'd'],
    2,
    'E_CONFIG',
  ],
  ['no repository', ['backups', 'list', '--config', 'good.yaml'], 2, 'E_CONFIG'],
  ['no such run', ['runs', 'show', '01HZZZZZZZZZZZZZZZZZZZZZZZ', '--config', 'good.yaml'], 2, 'E_USAGE'],
  ['no sandbox', ['sandbox', 'status', '--dir', 'nowhere'], 2, 'E_USAGE'],
  ['a MetaStore that is down', ['log', 'tail', '1', '--config', 'good.yaml'], 5, 'E_METASTORE_UNAVAILABLE'],
  ['an invalid --acked file', ['verify', '--acked', 'bad.yaml', '--config', 'good.yaml'], 2, 'E_USAGE'],
  ['a directory that is already in use', ['sandbox', 'up', '--dir', tmpdir()], 4, 'E_EXISTS'],
];

test.each(FAILURES)('%s: fails with the documented exit code and error', async (_, args, code, error) => {
  await writeFile(join(dir, 'good.yaml'), CONFIG);
  await writeFile(join(dir, 'bad.yaml'), 'cluster: [');
  const env = { XDG_CONFIG_HOME: dir, XDG_STATE_HOME: dir };
  const asJson = await runMain([...args, '--json'], { cwd: dir, env });
  const said = validated<{ error: { code: string; hint: string } }>('error', asJson.stdout).error;
  expect({ code: asJson.code, error: said.code }).toEqual({ code, error });
  const asText = await runMain(args, { cwd: dir, env });
  expect(asText.code).toBe(code);
  expect(asText.stdout).toBe('');
  expect(asText.stderr).toContain(error);
  // In text output, the hint repeats --config so that the command can be pasted.
  expect(asText.stderr.replaceAll(' --config good.yaml`', '`')).toContain(`next: ${said.hint}`);
});

test('`guide` suggests restore points for an unreachable cluster only if a repository is configured', async () => {
  await writeFile(join(dir, 'good.yaml'), CONFIG);
  const guide = ['guide', '--config', 'good.yaml'];
  const env = { XDG_STATE_HOME: dir };
  const without = await runMain(guide, { cwd: dir, env });
  expect(without).toMatchObject({ code: 5, stdout: expect.not.stringContaining('restore-point') });
  const repository = ['--repository', `file://${dir}/backups`];
  expect((await runMain([...guide, ...repository], { cwd: dir, env })).stdout).toContain(
    'restore-point list',
  );
});

test.each(['bash', 'zsh', 'fish'])('completion for %s names every command', async (shell) => {
  const { stdout } = await runMain(['completion', shell]);
  for (const { path } of COMMAND_TABLE.commands)
    for (const word of path.split(' ')) expect(stdout).toContain(word);
});

test('bash completes commands, flags and the names of existing objects', async () => {
  const { stdout } = await runMain(['completion', 'bash']);
  // This stub replaces the program that the script calls. It prints the requested kind of name, and two
  // sample names.
  const program = 'vlog-dr() { [[ "$*" == "completion names "* ]] && echo "$3 1:2-3:4 1:2-3:5"; }';
  const complete = (line: string) => {
    const script =
      `${stdout}\n${program}\nCOMP_LINE='${line}'; COMP_POINT=\${#COMP_LINE}; ` +
      `_vlog_dr; echo "\${COMPREPLY[@]}"`;
    return spawnSync('bash', ['-c', script], { encoding: 'utf8' }).stdout.trim();
  };
  expect(complete('vlog-dr sandbox l')).toBe('load lose-metastore');
  expect(complete('vlog-dr gu')).toBe('guide');
  expect(complete('vlog-dr assess --ht')).toBe('--html');
  expect(complete('vlog-dr log tail --pos')).toBe('');
  expect(complete('vlog-dr log tail ')).toContain('logs');
  expect(complete('vlog-dr seal lo')).toBe('logs');
  expect(complete('vlog-dr assess --log lo')).toBe('logs');
  expect(complete('vlog-dr playbook run pl')).toBe('playbooks');
  expect(complete('vlog-dr runs show r')).toBe('runs');
  // Bash treats the text before the last colon as a separate word.
  expect(complete('vlog-dr backups show 1:2-3:')).toBe('4 5');
});

test('`vlog-dr` without arguments suggests `guide` and lists every command once', async () => {
  const { code, stdout } = await runMain([]);
  expect(code).toBe(0);
  expect(stdout).toMatch(/^Something wrong\? `vlog-dr guide`\n/);
  const named = stdout
    .split('\n')
    .flatMap((line) => /^\S.{26}(\S.*)$/.exec(line)?.[1]?.split(', ') ?? [])
    .filter((word) => /^[a-z-]+$/.test(word));
  const commands = new Set(COMMAND_TABLE.commands.map(({ path }) => path.split(' ')[0]));
  expect(named.sort()).toEqual([...commands].sort());
  for (const line of stdout.split('\n')) expect(line.length).toBeLessThanOrEqual(80);
});

test('an unreadable configuration is not reported as missing', async () => {
  const missing = await runMain(['assess', '--config', join(dir, 'none.yaml')]);
  expect(missing.stderr).toContain('does not exist');
  const directory = await runMain(['assess', '--config', dir]);
  expect(directory.stderr).toContain('is a directory');
});

test('sandbox up refuses to reuse a sandbox that was created with different flags', async () => {
  const there = await mkdtemp(join(dir, 'sandbox-'));
  const state = {
    schemaVersion: 1,
    name: 'sandbox',
    clusterId: '00000000-0000-4000-8000-0000000000c1',
    logServers: [{ id: 's1', port: 1, location: 'local/z1/r1' }],
    metaStore: { kind: 'file', members: [{ id: 'm1', port: 2 }] },
    logs: ['1'],
    madeWith: { '--servers': '1' },
  };
  await writeFile(join(there, 'sandbox.json'), JSON.stringify(state));
  const { code, stderr } = await runMain(['sandbox', 'up', '--dir', there, '--logs', '60']);
  expect(code).toBe(4);
  expect(stderr).toContain('made with --servers 1, not made with --logs 60');
});
