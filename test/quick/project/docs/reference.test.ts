import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { groupOptions } from '../../../../src/cli/optionGroups.ts';
import { findEngine } from '../../../../src/cli/otherEngine.ts';
import { COMMAND_TABLE } from '../../../../src/commandTable.ts';
import { openApiDocument } from '../../../../src/log/server/http/openapi.ts';
import { readCommands } from '../../../support/compat/surface.ts';
import { runMain } from '../../../support/inProcess.ts';
import { problemOf } from '../../../support/printed.ts';
import { alarmsPage } from '../../../support/reference/alarms.ts';
import { commandsPage } from '../../../support/reference/commands.ts';
import { findingsPage } from '../../../support/reference/findings.ts';
import { libraryPage } from '../../../support/reference/library.ts';
import { limitsPage } from '../../../support/reference/limits.ts';
import { metricsPage } from '../../../support/reference/metrics.ts';

test.each([
  ['alarms.md', alarmsPage],
  ['commands.md', commandsPage],
  ['findings.md', findingsPage],
  ['library.md', libraryPage],
  ['limits.md', limitsPage],
  ['metrics.md', metricsPage],
])('docs/reference/%s is up to date (`npm run docs` regenerates it)', async (file, generate) => {
  await expect(await generate()).toMatchFileSnapshot(`../../../../docs/reference/${file}`);
});

test('docs/openapi.json is up to date', () => {
  const kept = readFileSync(new URL('../../../../docs/openapi.json', import.meta.url), 'utf8');
  expect(JSON.parse(kept), 'save what a server answers at /openapi.json as docs/openapi.json').toEqual(
    JSON.parse(JSON.stringify(openApiDocument())),
  );
});

const documented = COMMAND_TABLE.commands;

test('the page of commands lists every flag under its command, and contains its description', () => {
  const page = commandsPage();
  for (const { path, options = [] } of documented) {
    const section = page.split(/^## /m).find((text) => text.startsWith(`${path}\n`));
    for (const [flags, text] of options) {
      expect(section, path).toContain(flags);
      expect(page, `${path} ${flags}`).toContain(`\`${flags}\`: ${text}`);
    }
  }
});

// The generator sees only the metrics that its sample statuses produce.
test('the page of metrics lists the metrics that are exported only in some states', async () => {
  const source = ['common/follow', 'restate/standby']
    .map((folder) =>
      readFileSync(new URL(`../../../../src/engines/${folder}/metrics.ts`, import.meta.url), 'utf8'),
    )
    .join('');
  const names = [...source.matchAll(/(?:gauge|counter)\(\s*'(\w+)'/g)].map(([, name]) => name);
  const page = await metricsPage();
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !new RegExp(`\`${name}[\`{]`).test(page))).toEqual([]);
});

test('every command has a description, and examples that parse', () => {
  for (const { path, description = '', examples = [] } of documented) {
    expect(description, path).not.toBe('');
    expect(examples, path).not.toEqual([]);
    for (const example of examples) {
      expect(`${example} `.startsWith(`vlog-dr ${path} `), example).toBe(true);
      expect(problemOf(example.replace(/ [<>] \S+$/, '')), example).toBeUndefined();
    }
  }
});

test("the help and the man page show a command's description and examples, and the command list shows only its summary", async () => {
  const { stdout: help } = await runMain(['log', 'trim', '--help']);
  expect(help.replace(/\s+/g, ' ')).toContain('deletes it only with --apply');
  expect(help).toContain('Examples:\n  vlog-dr log trim orders --to 5000 --apply\n');

  const { stdout: manual } = await runMain(['completion', 'man']);
  expect(manual.replaceAll('\\-', '-')).toMatch(/deletes it only with --apply[\s\S]*vlog-dr log trim orders/);

  const { stdout: list } = await runMain(['log', '--help']);
  expect(list).toContain('permanently delete');
  expect(list).not.toContain('--apply');
});

test('the help, the man page and the reference list options under the heading of their job', async () => {
  const heading = 'Native: the past of one log';
  expect((await runMain(['restore', '--help'])).stdout).toContain(`${heading}:\n  --as <NEW_LOG>`);
  expect((await runMain(['completion', 'man'])).stdout).toContain(`${heading}:\\fR\n.TP\n\\fB\\-\\-as `);
  expect(commandsPage()).toContain(`**${heading}**\n\n- \`--as <NEW_LOG>\``);
});

const grouped = documented.filter(({ optionGroups }) => optionGroups !== undefined);

test.each(grouped)('the groups of $path name its own flags, under the right engine', (spec) => {
  const listed = spec.optionGroups.flatMap(([, members]) => (Array.isArray(members) ? members : []));
  expect(spec.options.map(([flags]) => flags.split(' ')[0])).toEqual(expect.arrayContaining(listed));
  // These commands create a cluster or a configuration, and check their flags against `--driver`.
  if (/^(init|sandbox)/.test(spec.path)) return;
  for (const { heading = '', options } of groupOptions(spec)) {
    const engine = /^(native|restate)/.exec(heading.toLowerCase())?.[0];
    if (engine !== undefined) expect(options.filter((one) => findEngine(one) !== engine)).toEqual([]);
  }
});

test.each(grouped)(
  'the record of a release includes the grouped flags of $path',
  async ({ path, options }) => {
    const recorded = await readCommands({ must: (_, args) => runMain(args) }, path.split(' '));
    expect(Object.values(recorded).flat().sort()).toEqual(options.map(([flags]) => flags).sort());
  },
);
