import { readdirSync } from 'node:fs';
import { relative, sep } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

const ROOT = new URL('..', import.meta.url).pathname;

/** Reports which tests `npm test` did not run, so that a passing quick run is not mistaken for the full suite. */
export default class LeftOut implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const ran = new Set(modules.map(({ moduleId }) => relative(ROOT, moduleId)));
    const left = readdirSync(ROOT, { recursive: true, encoding: 'utf8' }).filter(
      (file) => file.endsWith('.test.ts') && !ran.has(file),
    );
    const folders = [...new Set(left.map((file) => file.split(sep).slice(-2, -1).join()))].sort();
    console.log(
      `Left out: ${left.length} of ${left.length + ran.size} files (${folders.join(', ')}). They need minutes, or etcd, an S3 server and others. \`npm run test:slow\` runs most of them; CONTRIBUTING.md lists the other scripts.\n`,
    );
  }
}
