import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { ERROR_CATALOGUE, EXIT } from '../../../src/core/errorCatalogue.ts';

const text = await readFile(new URL('../../../docs/reference/errors.md', import.meta.url), 'utf8');

/** Maps each documented error code to its exit code. */
const documented = new Map(
  [...text.matchAll(/^\| `(E_[A-Z_]+)` \| (\d+) \| (.+) \|$/gm)].map((row) => [row[1] ?? '', Number(row[2])]),
);

test('docs/reference/errors.md lists exactly the errors of the catalogue, with their exit codes', () => {
  const catalogue = Object.entries(ERROR_CATALOGUE).map(([code, { exit }]) => [code, exit]);
  expect([...documented].sort()).toEqual(catalogue.sort());
});

test('docs/reference/errors.md explains every exit code', () => {
  const exits = [...text.matchAll(/^\| (\d+) \| /gm)].map((row) => Number(row[1]));
  expect(exits.sort()).toEqual(Object.values(EXIT).sort());
});
