import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** Locates a file of the installed package. This module and every bundle are two levels below its root. */
export function packagePath(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

export function readPackageVersion(): string {
  return (JSON.parse(readFileSync(packagePath('package.json'), 'utf8')) as { version: string }).version;
}
