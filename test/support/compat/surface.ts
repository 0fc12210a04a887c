import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { compileTemporarily } from '../../../.build/compile.js';
import { type Build, type Operator, until } from './build.ts';
import { type Shape, toShape } from './shapes.ts';

/** Everything that a release offers to programs. */
export interface Surface {
  /**
   * Usage lines such as `log read <LOG>`, each with its flags such as `--from <POSITION>`. Global flags are
   * under ``.
   */
  readonly commands: Record<string, string[]>;
  readonly environment: string[];
  /** The exit code of each error code. */
  readonly errors: Record<string, number>;
  readonly findings: string[];
  readonly playbooks: string[];
  readonly drills: string[];
  /** For each exporter, lines such as `gauge vlog_dr_alarms{kind}`. */
  readonly metrics: Record<string, string[]>;
  /** For each server, lines such as `GET /v1/status`. */
  readonly routes: Record<string, string[]>;
  /** The conditions in `exports` of package.json. */
  readonly exports: string[];
}

/** `schema NAME` for every name, and the requests and replies of the LogServer's HTTP API. */
export type Shapes = Record<string, Shape>;

export async function readCommands(build: Build, path: string[] = []): Promise<Surface['commands']> {
  const { stdout } = await build.must([0], [...path, '--help']);
  const section = (title: string) => new RegExp(`^${title}:\n((?: .*\n)+)`, 'm').exec(stdout)?.[1] ?? '';
  // A command may list its options under several headings.
  const ownHelp = stdout.replace(section('Global Options'), '');
  const flags = [...ownHelp.matchAll(/^ {2}(--[a-z-]+(?: [<[]\S+[>\]])?)/gm)].map(([, one]) => one ?? '');
  // The program's own help lists the commands under one heading for each task. Earlier releases had a single
  // heading.
  const listed = path.length === 0 ? stdout.replace(section('Options'), '') : section('Commands');
  const verbs = [...listed.matchAll(/^ {2}([a-z-]+)/gm)].map(([, one]) => one ?? '');
  const usage = /^Usage: vlog-dr (.*)$/m.exec(stdout)?.[1]?.replace(/ ?\[options\]/, '') ?? '';
  if (verbs.length === 0) return { [usage]: flags };
  const commands: Surface['commands'] = path.length === 0 ? { '': flags } : {};
  for (const verb of verbs.filter((one) => one !== 'help'))
    Object.assign(commands, await readCommands(build, [...path, verb]));
  return commands;
}

/** `run` returns the standard output of a command line. */
export async function readSchemas(run: (args: string[]) => Promise<string>): Promise<Shapes> {
  const shapes: Shapes = {};
  for (const name of JSON.parse(await run(['schema', '--json'])).schemas)
    shapes[name] = toShape(JSON.parse(await run(['schema', name])));
  return shapes;
}

/** Removes the fields that a JSON Schema marks as deprecated. */
export function omitDeprecatedFields(schema: string): string {
  return JSON.stringify(JSON.parse(schema, (_, value) => (value?.deprecated === true ? undefined : value)));
}

type Content = { content?: Record<string, { schema: object }> };
interface Operation {
  parameters?: { name: string; required: boolean; schema: object }[];
  requestBody?: Content;
  responses: Record<string, Content>;
}
export interface OpenApi {
  paths: Record<string, Record<string, Operation>>;
}

export function readHttpShapes(api: OpenApi): Shapes {
  const shapes: Shapes = {};
  for (const [route, { parameters = [], requestBody, responses }] of operationsIn(api)) {
    const properties = Object.fromEntries(parameters.map(({ name, schema }) => [name, schema]));
    const required = parameters.filter((one) => one.required).map(({ name }) => name);
    shapes[`${route} request parameters`] = toShape({ type: 'object', properties, required }, api);
    for (const [part, body] of Object.entries({ request: requestBody, ...responses }))
      for (const [type, { schema }] of Object.entries(body?.content ?? {}))
        shapes[`${route} ${part} ${type}`] = toShape(schema, api);
  }
  return shapes;
}

export function operationsIn({ paths }: OpenApi): [route: string, operation: Operation][] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, one]): [string, Operation] => [
      `${method.toUpperCase()} ${path}`,
      one,
    ]),
  );
}

/** The MetaStore server publishes no description of its routes, so they are read from the source. */
export async function readMetaStoreRoutes(build: Build): Promise<string[]> {
  const source = await readSource(build, /metastore/);
  const routes = [...source.matchAll(/\.(get|post)\(\s*'(\/v1[^']*)'/g)];
  return routes.map(
    ([, method = '', path = '']) => `${method.toUpperCase()} ${path.replace(/:(\w+)/, '{$1}')}`,
  );
}

export async function readEnvironment(build: Build): Promise<string[]> {
  return [...new Set((await readSource(build, /./)).match(/\bVLOG_DR_[A-Z_]+\b/g))].sort();
}

async function readSource({ root }: Build, like: RegExp): Promise<string> {
  const names = await readdir(join(root, 'src'), { recursive: true });
  const files = names.filter((name) => name.endsWith('.ts') && like.test(name));
  return (await Promise.all(files.map((name) => readFile(join(root, 'src', name), 'utf8')))).join('\n');
}

/** Reads the catalogues from the release's sources. Their files have moved between releases. */
export async function readCodes({ root }: Build): Promise<Pick<Surface, 'errors' | 'findings'>> {
  const load = async (file: string) => {
    const path = join(root, 'src/core', file);
    return existsSync(path) ? await import(pathToFileURL(await compileTemporarily(path)).href) : {};
  };
  const { ERROR_CATALOGUE } = await load('errorCatalogue.ts');
  const errors = Object.entries<{ exit: number }>(ERROR_CATALOGUE).map(([code, { exit }]) => [code, exit]);
  const modules = await Promise.all(
    ['finding', 'explained', 'foreign'].map((one) => load(`findings/${one}.ts`)),
  );
  const findings = modules.flatMap((one) => Object.keys({ ...one.EXPLAINED, ...one.FOREIGN_EXPLAINED }));
  if (findings.length === 0) throw new Error('The catalogue of findings has moved: update readCodes.');
  return { errors: Object.fromEntries(errors), findings: [...new Set(findings)].sort() };
}

export async function readExports({ root }: Build): Promise<string[]> {
  const paths = (value: unknown, prefix: string): string[] =>
    typeof value === 'string'
      ? [prefix]
      : Object.entries(value ?? {}).flatMap(([key, inner]) => paths(inner, `${prefix} ${key}`.trim()));
  return paths(JSON.parse(await readFile(join(root, 'package.json'), 'utf8')).exports, '');
}

/** The type, name and labels of every sample on a Prometheus page. */
export function parseMetrics(page: string): string[] {
  const types = new Map([...page.matchAll(/^# TYPE (\w+) (\w+)/gm)].map(([, name, type]) => [name, type]));
  const samples = [...page.matchAll(/^(\w+)(?:\{(.*)\})? \S+$/gm)].map(([, name, labels = '']) => {
    const names = [...labels.matchAll(/(\w+)="/g)].map(([, label]) => label);
    return `${types.get(name)} ${name}{${names.sort().join(',')}}`;
  });
  return [...new Set(samples)].sort();
}

/** Removes the samples of the metrics that a Prometheus page marks as deprecated. */
export function omitDeprecatedMetrics(page: string): string {
  const names = [...page.matchAll(/^# HELP (\w+) Deprecated/gm)].map(([, name]) => name);
  return page.replace(/^(\w+).*$/gm, (sample, name) => (names.includes(name) ? '' : sample));
}

/** Runs `backup --follow` until its metrics page satisfies `isComplete`, and returns that page. */
export async function scrapeFollower(operator: Operator, isComplete: RegExp, flags = '') {
  const follower = operator.start(`backup --follow --metrics-port 0 ${flags}`.trim());
  try {
    const url = await until('the metrics address', async () => {
      if (follower.child.exitCode !== null) throw new Error(follower.output());
      return /http:\S+\/metrics/.exec(follower.output())?.[0];
    });
    const page = await until('the metrics', async () => {
      const text = await (await fetch(url)).text();
      return isComplete.test(text) && text;
    });
    return { page, ...(await follower.stop()) };
  } finally {
    await follower.stop();
  }
}
