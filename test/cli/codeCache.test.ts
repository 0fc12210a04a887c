import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runCli } from '../support/cli.ts';

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-code-cache-'));
});
afterEach(() => rm(dir, { recursive: true }));

/** Installs a library with this text, and returns what it prints in a new process. */
async function runLibrary(source: string): Promise<string> {
  await mkdir(join(dir, 'node_modules/zod'), { recursive: true });
  await writeFile(join(dir, 'node_modules/zod/index.js'), source);
  const program = `import('${new URL('../../bin/codeCache.js', import.meta.url)}').then(({ CodeCache }) => {
    new CodeCache('test').includeLibraries();
    require('zod');
  })`;
  const options = { cwd: dir, env: { XDG_CACHE_HOME: dir }, encoding: 'utf8' } as const;
  return execFileSync(process.execPath, ['-e', program], options);
}

test('an updated library of the same length does not run its old code', async () => {
  for (const word of ['old', 'old', 'new'])
    expect(await runLibrary(`console.log('${word}')`)).toBe(`${word}\n`);
});

test.each(['', "/** @type {import('x')} */ "])(
  'a library can use import() after %j on every run',
  async (comment) => {
    const source = `${comment}import('node:path').then(({ posix }) => console.log(posix.sep))`;
    expect([await runLibrary(source), await runLibrary(source)]).toEqual(['/\n', '/\n']);
  },
);

test.each(['assess', 'rebuild-metastore'])('%s reuses the code of its first run', async (command) => {
  const compiled = join(dir, 'vlog-dr', 'compiled');
  const runAndStat = async () => {
    expect((await runCli([command, '--help'], { env: { XDG_CACHE_HOME: dir } })).code).toBe(0);
    const [name = ''] = await readdir(compiled);
    return (await stat(join(compiled, name))).mtimeMs;
  };
  expect(await runAndStat()).toBe(await runAndStat());
});
