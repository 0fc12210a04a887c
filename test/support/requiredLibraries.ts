import { readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';

/** Returns Node's arguments for loading every library that the built CLI requires, as Node 20.18 would. */
export function argsToRequireLibraries(root: string): string[] {
  const bundle = readFileSync(join(root, 'dist/bundle/main.cjs'), 'utf8');
  const names = [...bundle.matchAll(/\brequire\("([^"]+)"\)/g)].map(([, name]) => name);
  const libraries = [...new Set(names)].filter((name) => !isBuiltin(name) && !name.startsWith('./'));
  if (!libraries.includes('zod')) throw new Error('dist/ does not hold the build of the npm package');
  const script = `for (const name of ${JSON.stringify(libraries)}) require(name)`;
  return ['--no-experimental-require-module', '-e', script];
}
