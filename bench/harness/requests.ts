import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Setting } from './benchmark.ts';
import { BIN, type Ran, ROOT, runProgram } from './programs.ts';

export interface CountedRun extends Ran {
  /** The requests to the servers and the MetaStore, including those to servers that are down. */
  readonly requests: number;
  /** The requests to a repository in an object store. */
  readonly repositoryRequests: number;
}

/** Runs a command, and counts the HTTP and gRPC requests that it sends. */
export async function vlogDrCounted(
  { dir }: Setting,
  args: readonly string[],
  { mayFail = false }: { readonly mayFail?: boolean } = {},
): Promise<CountedRun> {
  const counter = `--import=${pathToFileURL(join(ROOT, 'test', 'support', 'countRequests.mjs'))}`;
  const env = { REQUEST_COUNTS: join(dir, 'requests.json') };
  const ran = await runProgram(process.execPath, [counter, BIN, ...args], { env, mayFail });
  const counts = JSON.parse(await readFile(env.REQUEST_COUNTS, 'utf8')) as Record<string, number>;
  const { repository = 0, ...others } = counts;
  const requests = Object.values(others).reduce((sum, count) => sum + count, 0);
  return { ...ran, requests, repositoryRequests: repository };
}
