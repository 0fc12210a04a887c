import { fileURLToPath } from 'node:url';
import { parseJson } from '../core/codec/json.ts';
import { readTextSync } from './input.ts';

/** Locates a file of the installed package. This module and every bundle are two levels below its root. */
export function packagePath(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

export function readPackageVersion(): string {
  return (parseJson(readTextSync(packagePath('package.json'))) as { version: string }).version;
}
