import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished } from 'vitest';
import { Build, CHECKOUT } from './compat/build.ts';
import { temporaryDir } from './compat/fixtures.ts';

/**
 * Starts a cluster whose servers run the build `servers`, loses one server and the MetaStore, and rebuilds
 * the MetaStore with the current code. Checks that every log is restored, and returns the number of requests
 * that the rebuild sent to each route.
 */
export async function rebuildManyLogs(
  servers: Build,
  { logs, metaStore }: { readonly logs: number; readonly metaStore: string },
): Promise<Record<string, number>> {
  const root = await temporaryDir();
  const dir = join(root, 'sandbox');
  const sandbox = async (...args: string[]) => {
    const { code, stderr } = await servers.start(['sandbox', ...args, '--dir', dir]).ended;
    expect(code, stderr).toBe(0);
  };
  onTestFinished(() => sandbox('down', '--delete'));
  await sandbox('up', '--logs', String(logs), '--metastore', metaStore);
  await sandbox('kill', 's2');
  await sandbox('lose-metastore');
  const counter = pathToFileURL(join(CHECKOUT, 'test/support/countRequests.mjs'));
  const env = { NODE_OPTIONS: `--import=${counter}`, REQUEST_COUNTS: join(root, 'requests.json') };
  const args = ['rebuild-metastore', '--from-loglets', '--apply', '--yes', '--json'];
  const config = ['--config', join(dir, 'vlog-dr.yaml')];
  const { code, stdout, stderr } = await new Build(CHECKOUT).start([...args, ...config], env).ended;
  expect(code, stderr).toBe(0);
  const { results } = JSON.parse(stdout) as { results: { verdict: string; writable: boolean }[] };
  expect(results.filter(({ verdict, writable }) => verdict === 'proven' && writable)).toHaveLength(logs);
  return JSON.parse(await readFile(env.REQUEST_COUNTS, 'utf8'));
}
