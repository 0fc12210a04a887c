import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { FIXTURES, openSituation } from '../../support/fixtures/situation.ts';

/** The commands that run against every fixture. The expected output is in the fixture's `said.txt`. */
const COMMANDS = ['assess', 'rebuild-metastore --from-loglets'];

const situations = readdirSync(FIXTURES, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map((entry) => entry.name);

test.each(situations)('%s: the commands print the expected output and change nothing', async (name) => {
  const state = await openSituation(name);
  try {
    const said: string[] = [];
    for (const command of COMMANDS) said.push(await state.ask(command));
    await expect(said.join('\n')).toMatchFileSnapshot(join(FIXTURES, name, 'said.txt'));
    expect(state.changesAsked).toEqual([]);
  } finally {
    await state.close();
  }
});

test.each(situations)('%s: the quotes in the README match the expected output', (name) => {
  const said = flat(readFileSync(join(FIXTURES, name, 'said.txt'), 'utf8'));
  const readme = readFileSync(join(FIXTURES, name, 'README.md'), 'utf8');
  const quoted = [...readme.matchAll(/^> (.+(?:\n> .+)*)/gm)].map(([, text = '']) =>
    flat(text.replaceAll('\n> ', ' ')),
  );
  expect(quoted.length).toBeGreaterThan(0);
  for (const quote of quoted) expect(said).toContain(quote);
});

function flat(text: string): string {
  return text.replaceAll(/\s+/g, ' ').trim();
}
