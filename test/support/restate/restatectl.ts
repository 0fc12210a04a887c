import { execFile } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

const manifest = `@restatedev/restatectl-${process.platform}-${process.arch}/package.json`;

/** Runs Restate's own tool against the node at `address`. */
export function restatectl(address: string, ...args: string[]): Promise<string> {
  return runRestatectl('--yes', '--address', address, ...args);
}

export async function runRestatectl(...args: string[]): Promise<string> {
  const program = join(dirname(createRequire(import.meta.url).resolve(manifest)), 'bin', 'restatectl');
  return (await promisify(execFile)(program, args)).stdout;
}
