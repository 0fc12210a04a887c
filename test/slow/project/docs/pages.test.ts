import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, open, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { parse } from 'yaml';
import { freePorts } from '../../../../src/system/network.ts';
import { readShellBlocks } from '../../../support/manual.ts';
import { describeWith } from '../../../support/programs.ts';

/**
 * Runs the commands of the manual as a reader would: every `sh` block of a page, in order, in one shell. A
 * line that ends with `# exits with N` must exit with N, and every other line with 0. Blocks marked `shell`
 * are not run.
 */

const ROOT = new URL('../../../..', import.meta.url).pathname;
/** The fixed ports in the pages. Each is replaced with a free one. */
const PORT = /\b7[12]0\d\b/g;

/** `--yes` replaces the reader typing the cluster's name. It accepts no risk. */
const LAUNCHER = `#!/bin/sh\nexec "${process.execPath}" "${ROOT}/bin/vlog-dr.js" "$@" --yes\n`;

const PRELUDE = `
set -eo pipefail
trap 'echo "failed: $BASH_COMMAND"' ERR
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
# Waits until every background server has printed its address, and fails if one has exited.
await_servers() {
  started=$(jobs -p | wc -l)
  until [ "$(grep -c 'listens on' "$OUTPUT")" -ge "$started" ]; do
    [ "$(jobs -pr | wc -l)" -eq "$started" ]
    sleep 0.1
  done
}
`;

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-docs-'));
  await mkdir(join(dir, 'bin'));
  await mkdir(join(dir, 'work'));
  await writeFile(join(dir, 'bin/vlog-dr'), LAUNCHER, { mode: 0o755 });
});
afterEach(() => rm(dir, { recursive: true, force: true }));

async function readScript(page: string): Promise<string> {
  const blocks = await readShellBlocks(page);
  return blocks.map((block) => (/ &$/m.test(block) ? `${block}await_servers\n` : block)).join('');
}

async function withFreePorts(script: string): Promise<string> {
  const fixed = [...new Set(script.match(PORT))];
  const free = await freePorts(fixed.length);
  return script.replace(PORT, (port) => String(free[fixed.indexOf(port)]));
}

/** Returns everything that the commands printed. */
async function followPages(...pages: string[]): Promise<string> {
  const script = await withFreePorts((await Promise.all(pages.map(readScript))).join(''));
  const outputFile = join(dir, 'output');
  const output = await open(outputFile, 'a');
  const shell = spawn('bash', ['-c', PRELUDE + script], {
    cwd: join(dir, 'work'),
    env: {
      ...process.env,
      PATH: `${join(dir, 'bin')}:${process.env.PATH}`,
      XDG_STATE_HOME: join(dir, 'state'),
      NO_COLOR: '1',
      OUTPUT: outputFile,
    },
    stdio: ['ignore', output.fd, output.fd],
  });
  const [code] = await once(shell, 'exit');
  await output.close();
  const printed = await readFile(outputFile, 'utf8');
  expect(code, printed).toBe(0);
  return printed;
}

describeWith('openssl', 'the setup pages', () => {
  test('set up a cluster with TLS and encrypted backups, and restore it into a new one', async () => {
    const printed = await followPages('native/single-machine.md', 'native/backups.md');
    // The entry is read once from each cluster.
    expect(printed.match(/^first entry$/gm)).toHaveLength(2);

    const readConfig = async (file: string) => parse(await readFile(join(dir, 'work', file), 'utf8'));
    const original = await readConfig('vlog-dr.yaml');
    expect(Object.keys(original.repository.keys)).toEqual(['trusted', 'file', 'recipients', 'identity']);
    expect((await readConfig('restored.yaml')).cluster.id).not.toBe(original.cluster.id);
  });
});
