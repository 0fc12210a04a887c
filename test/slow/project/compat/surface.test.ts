import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parseCommandLine } from '../../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../../src/commandTable.ts';
import { ERROR_CATALOGUE } from '../../../../src/core/errorCatalogue.ts';
import { EXPLAINED } from '../../../../src/core/findings/finding.ts';
import { listMetrics } from '../../../../src/engines/common/follow/metrics.ts';
import { openApiDocument } from '../../../../src/log/server/http/openapi.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { Build, CHECKOUT, Operator } from '../../../support/compat/build.ts';
import { DIFFERENCES, selectPromised } from '../../../support/compat/differences.ts';
import { readRecord } from '../../../support/compat/fixtures.ts';
import { findBreaks } from '../../../support/compat/shapes.ts';
import * as surface from '../../../support/compat/surface.ts';
import { LAST_RELEASE } from '../../../support/compat/upgrade.ts';
import { runMain } from '../../../support/inProcess.ts';

/** The current code must still offer everything that the last release offered. Additions never fail these tests. */

const checkout = new Build(CHECKOUT);
const stdoutOf = async (args: string[]) => (await runMain(args)).stdout;
const missing = (before: readonly string[], now: readonly string[]) =>
  before.filter((one) => !now.includes(one));

let sandbox: CliSandbox;
let urls: Record<string, string>;
let metrics: Record<string, string[]>;
let environment: string[];
let exported: string[];
let shapes: surface.Shapes;

beforeAll(async () => {
  environment = await surface.readEnvironment(checkout);
  exported = await surface.readExports(checkout);
  sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
  const { logServers, metaStore } = JSON.parse(await sandbox.here(0, ['sandbox', 'status', '--json']));
  urls = { logServer: logServers[0].url, metaStore: metaStore.endpoints[0] };
  const follower = await surface.scrapeFollower(
    new Operator(checkout, sandbox.dir),
    /^vlog_dr_rebuild_proven/m,
  );
  metrics = {
    logServer: surface.parseMetrics(await (await fetch(`${urls.logServer}/metrics`)).text()),
    follower: surface.parseMetrics(follower.page),
    restateFollower: listRestateMetrics(),
  };
  shapes = {
    ...(await surface.readSchemas(stdoutOf)),
    ...surface.readHttpShapes(openApiDocument() as surface.OpenApi),
  };
});
afterAll(() => sandbox.down());

/**
 * `npm test` starts no Restate cluster, so this exporter is given the status that its follower would report.
 */
function listRestateMetrics(): string[] {
  const registers = { versions: new Map([['nodes_config', 1]]), snapshots: 1, failures: 0, savedAt: 0 };
  const checks = { checkedAt: 0, checks: 1, everyMs: 1, problems: 0, problemsTotal: 0 };
  return listMetrics(
    { logs: [], alarms: [], metaStore: 'ok', isBackedUp: true, registers, checks },
    0,
  ).flatMap(({ type, name, samples }) =>
    samples.map(({ labels }) => `${type} ${name}{${Object.keys(labels).sort()}}`),
  );
}

/** The shortest and the longest way to type a usage such as `log read <LOG>` or `--from-backup [ID...]`. */
function spellings(usage: string): string[][] {
  const spell = (isLong: boolean) =>
    usage.split(' ').flatMap((word) => {
      if (!/^[<[]/.test(word)) return word === '' ? [] : [word];
      if (!isLong) return word.startsWith('<') ? ['a'] : [];
      return word.includes('...') ? ['a', 'b'] : ['a'];
    });
  return [spell(false), spell(true)];
}

/**
 * Describes what is wrong if the parser rejects a command line, or reads its words differently than the
 * release did.
 */
function checkCommandLine(command: string[], flag: string[]): string[] {
  const line = [...command, ...flag];
  try {
    const { invocation } = parseCommandLine(COMMAND_TABLE, line, { version: '0', columns: 80 });
    if (invocation === undefined) return flag[0] === '--version' ? [] : [`${line.join(' ')}: runs nothing`];
    const read = [invocation.spec.path, ...invocation.args].join(' ');
    return read === command.join(' ') ? [] : [`${line.join(' ')}: the command is read as ${read}`];
  } catch (error) {
    return [`${line.join(' ')}: ${(error as Error).message}`];
  }
}

describe('the interface of the last release', () => {
  const record = readRecord(LAST_RELEASE);
  const recorded = record.surface;
  const unlisted = (breaks: readonly string[]) => missing(breaks, DIFFERENCES);

  test('every command accepts its arguments and flags', () => {
    const { '': globals = [], ...commands } = recorded.commands;
    expect(Object.keys(commands).length).toBeGreaterThan(50);
    const problems = Object.entries(commands).flatMap(([usage, flags]) => {
      const [shortest = [], longest = []] = spellings(usage);
      const all = usage === 'assess' ? [...flags, ...globals] : flags;
      return [
        ...checkCommandLine(longest, []),
        ...['', ...all].flatMap(spellings).flatMap((flag) => checkCommandLine(shortest, flag)),
      ];
    });
    expect([...new Set(problems)]).toEqual([]);
  });

  test('every error code exists and has the same exit code', () => {
    const now: Record<string, { exit: number }> = ERROR_CATALOGUE;
    const changed = Object.entries(recorded.errors).filter(([code, exit]) => now[code]?.exit !== exit);
    expect(unlisted(changed.map(([code]) => code))).toEqual([]);
  });

  test('every finding code exists', () => {
    expect(unlisted(missing(recorded.findings, Object.keys(EXPLAINED)))).toEqual([]);
  });

  test('every environment variable, playbook, drill and package export exists', async () => {
    const { playbooks } = JSON.parse(await stdoutOf(['playbook', 'list', '--json']));
    const { scenarios } = JSON.parse(await stdoutOf(['drill', 'list', '--json']));
    expect([
      ...missing(recorded.environment, environment),
      ...missing(
        recorded.playbooks,
        playbooks.map(({ id }: { id: string }) => id),
      ),
      ...missing(
        recorded.drills,
        scenarios.map(({ name }: { name: string }) => name),
      ),
      ...missing(recorded.exports, exported),
    ]).toEqual([]);
  });

  test('JSON documents, the configuration and HTTP bodies keep their fields and types', () => {
    const breaks = Object.entries(selectPromised(record.shapes)).flatMap(([name, before]) => {
      const now = shapes[name];
      const direction = name === 'config' || name.includes(' request ') ? 'input' : 'output';
      return now === undefined ? `${name} was removed` : findBreaks(before, now, direction, `${name} `);
    });
    expect(unlisted(breaks)).toEqual([]);
  });

  test('every metric is exported with its type and labels', () => {
    for (const [exporter, before] of Object.entries(recorded.metrics)) {
      expect(before.length, exporter).toBeGreaterThan(3);
      expect(missing(before, metrics[exporter] ?? []), exporter).toEqual([]);
    }
  });

  test('every route is served', async () => {
    for (const [server, routes] of Object.entries(recorded.routes)) {
      expect(routes.length, server).toBeGreaterThan(5);
      for (const route of routes) {
        const [method = '', path = ''] = route.split(' ');
        // A route that exists may reject the empty body or the unknown id, but not with 404.
        const response = await fetch(urls[server] + path.replace(/\{\w+\}/, '1'), { method });
        await response.body?.cancel();
        expect(response.status, `${server}: ${route}`).not.toBe(404);
      }
    }
  });

  test('a program that uses the library still compiles', async () => {
    const dir = join(CHECKOUT, '.cache/compat', LAST_RELEASE);
    await mkdir(dir, { recursive: true });
    await writeFile(join(dir, 'before.d.ts'), record.types);
    await writeFile(join(dir, 'now.d.ts'), await readFile(join(CHECKOUT, 'dist/client/api.d.ts')));
    await writeFile(join(dir, 'program.ts'), writeTypeChecks(record.types));
    const flags =
      '--ignoreConfig --noEmit --strict --types node --module nodenext --lib es2023,esnext.disposable'.split(
        ' ',
      );
    const tsc = join(CHECKOUT, 'node_modules/.bin/tsc');
    const { stdout } = await promisify(execFile)(tsc, [...flags, join(dir, 'program.ts')]).catch((error) => ({
      stdout: `${error.stdout}${error.message}`,
    }));
    expect(stdout).toBe('');
  });
});

/**
 * A program passes options to the library and receives all other types from it. Options are therefore
 * assigned in one direction, and the other types in the opposite one. Assignability ignores a removed
 * optional member, so the member names are compared as well.
 */
function writeTypeChecks(types: string): string {
  const lines = ["import type * as Before from './before.js';", "import type * as Now from './now.js';"];
  const assign = (from: string, to: string) => lines.push(`((value: ${from}): ${to} => value);`);
  for (const [, kind, name = ''] of types.matchAll(/^export (?:declare )?(\w+) (\w+)/gm)) {
    const prefix = kind === 'interface' || kind === 'type' ? '' : 'typeof ';
    const [before, now] = [`${prefix}Before.${name}`, `${prefix}Now.${name}`];
    if (name.endsWith('Options')) assign(before, now);
    else assign(now, before);
    assign(`keyof ${before}`, `keyof ${now}`);
  }
  return lines.join('\n');
}
