import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { EXPLAINED } from '../../../src/core/findings/finding.ts';
import { TEST_FILES } from '../../suites.ts';

/**
 * The layers of `src`, lowest first. A file may import only from its own layer and lower ones, and this
 * includes type imports. Files outside these layers wire everything together.
 */
const LAYERS = [
  'core',
  'system',
  'repository',
  'log',
  'config',
  'runs',
  'engines',
  'cli',
  'plans',
  'commands',
  'guide',
  'lab',
];

/**
 * The layers within some folders, lowest first. An engine's first files declare the interfaces that all its
 * layers use, and its last files assemble the layers into a connection.
 */
const INNER_LAYERS = {
  'src/engines/': [
    'common/',
    'hosts/',
    'metastore/',
    'native/',
    'restate/',
    'clusters/',
    'assess/',
    'doctor/',
    'daemon/',
  ],
  'src/engines/native/': [
    'manyLogs.ts',
    'cluster.ts',
    'connection.ts',
    'client/',
    'observe/',
    'registers/',
    'reconfigure/',
    'restore/',
    'backup/',
    'verify/',
    'archive/',
    'follow/',
    'connect.ts',
  ],
  'src/engines/restate/': [
    'cluster.ts',
    'context.ts',
    'connection.ts',
    'format/',
    'client/',
    'nodes/',
    'registers/',
    'observe/',
    'moments/',
    'restore/',
    'archive/',
    'backup/',
    'history/',
    'standby/',
    'follow/',
    'restateCluster.ts',
    'connect.ts',
  ],
};

/**
 * Directories whose code must not use the clock, randomness, files or sockets, with the only packages that
 * each may import.
 */
const QUIET: Readonly<Record<string, readonly string[]>> = {
  'src/core': ['zod', '@node-rs/crc32', 'node:crypto', 'node:zlib'],
  'src/repository/native': ['zod', 'node:util', 'node:zlib'],
  'src/log/client': [],
  'src/log/loglets': ['zod'],
  'src/log/wire': ['zod'],
  'src/engines/native': ['zod', 'node:path'],
  'src/engines/assess': [],
  'src/engines/doctor': ['zod'],
  'src/engines/common/follow': ['zod'],
  'src/engines/daemon': ['zod'],
  'src/engines/restate/follow': ['zod'],
  'src/engines/restate/standby': ['zod'],
  'src/engines/metastore/newCluster': ['zod'],
  'src/commands': ['zod'],
  'src/guide': ['zod', 'yaml', 'node:crypto'],
};

/**
 * The draft of a plan is a pure function of the observation. Everything that it imports, directly or
 * indirectly, must be in these paths.
 */
const PURE = [
  'src/core/',
  'src/commands/',
  'src/config/members.ts',
  'src/plans/effects.ts',
  'src/engines/metastore/admin.ts',
  'src/engines/restate/format/',
  'src/engines/native/reconfigure/placement.ts',
  'src/engines/metastore/newCluster/clusters.ts',
  'src/engines/metastore/newCluster/converge.ts',
  'src/engines/metastore/newCluster/hostStates.ts',
  'src/engines/metastore/newCluster/plan.ts',
  'src/engines/metastore/newCluster/problems.ts',
  'src/engines/metastore/newCluster/schema.ts',
  'src/plans/plan.ts',
  'src/runs/journal.ts',
  'src/plans/text.ts',
  'src/repository/native/data/format.ts',
  'src/repository/native/snapshots/format.ts',
  'src/repository/restate/registerSet.ts',
  'src/repository/restorePoint.ts',
];

/** Patterns that are forbidden in the `QUIET` directories, or in all of `src` if `isAnywhere` is set. */
const BANS: readonly {
  readonly what: string;
  readonly pattern: RegExp;
  readonly isAnywhere: boolean;
}[] = [
  {
    what: 'the machine clock',
    pattern: /\bDate\.now\(|\bnew Date\(\)|\bperformance\.now\(/,
    isAnywhere: false,
  },
  { what: 'a timer', pattern: /\b(setTimeout|setInterval|setImmediate)\(/, isAnywhere: false },
  { what: 'machine randomness', pattern: /\bMath\.random\(|\brandomUUID\(/, isAnywhere: false },
  { what: 'the process', pattern: /\bprocess\.(?!exitCode\b)[a-z]/, isAnywhere: false },
  { what: 'the console', pattern: /\bconsole\.[a-z]/, isAnywhere: true },
  { what: 'any', pattern: /(:|\bas|<)\s*any\b(?!-)/, isAnywhere: true },
  { what: 'a note for later', pattern: /\b(TODO|FIXME|XXX|HACK)\b/, isAnywhere: true },
  {
    what: 'a silenced checker',
    pattern: /@ts-(ignore|expect-error|nocheck)|biome-ignore/,
    isAnywhere: true,
  },
];

/** Each way to take in input has one reader, which enforces the limits of `src/core/limits.ts`. */
const READERS: readonly (readonly [what: string, reader: string, pattern: RegExp])[] = [
  ['parses JSON', 'src/core/codec/json.ts', /\bJSON\s*(\.parse\b|\[)|\} = JSON\b|\.json\(\)/],
  [
    'parses YAML',
    'src/config/yaml.ts',
    /\b(parse\w*|Parser|Composer)\b[^;]*from 'yaml'|import (\* as )?\w+[^;{]*(\{[^;]*)? from 'yaml'|\('yaml'\)/,
  ],
];

/** These read a whole file or reply of any size. `src/system/input.ts` has the readers with a limit. */
const UNLIMITED_READ = /\breadFile(Sync)?\b[^;]*from 'node:fs|\bbody\.(text|bytes|arrayBuffer)\(\)/;

/**
 * A command offers two things to other commands: the functions in its `index.ts`, and the schemas of its plans and
 * results.
 */
const ENTRY_POINT = /^src\/commands\/[^/]+\/index\.ts$/;
const DOCUMENTS = /\/(schema|results?)\.ts$/;

const MAX_LINES = 400;
/** Catalogues and tables are exempt from the line limit, because they list many items of one kind. */
const CATALOGUES = [/errorCatalogue\.ts$/, /findings/, /schemas?\.ts$/];

/** The program entry points and the library, which no file in src imports. */
const ENTRIES = [/^src\/main\.ts$/, /^src\/connect\.ts$/, /sandbox\/restate\/service\.ts$/];

const root = resolve(import.meta.dirname, '../../..');
const files = sourceFiles(join(root, 'src'));
const texts = new Map(files.map((file) => [file, readFileSync(join(root, file), 'utf8')]));
const valueImports = new Map(
  files.map((file) => [
    file,
    importsOf(file, (texts.get(file) ?? '').replace(/^import type [\s\S]*?;$/gm, '')),
  ]),
);
const imports = new Map(files.map((file) => [file, importsOf(file, texts.get(file) ?? '')]));

test('a file imports only from its own layer and lower ones', () => {
  const upward = files.flatMap((file) =>
    (imports.get(file) ?? [])
      .filter((target) => target.startsWith('src/') && layerOf(target) > layerOf(file))
      .map((target) => `${file} imports ${target}`),
  );
  expect(upward).toEqual([]);
});

test.each(Object.entries(INNER_LAYERS))('a file in %s imports no higher layer', (folder, layers) => {
  const rank = (file: string): number => layers.findIndex((layer) => file.startsWith(folder + layer));
  const own = files.filter((file) => file.startsWith(folder));
  expect(own.filter((file) => rank(file) < 0)).toEqual([]);
  const upward = own.flatMap((file) =>
    (imports.get(file) ?? [])
      .filter((target) => rank(target) > rank(file))
      .map((target) => `${file} imports ${target}`),
  );
  expect(upward).toEqual([]);
});

test('the plan flow knows neither engine', () => {
  const own = files.filter((file) => /^src\/(plans|runs)\//.test(file));
  expect(own.filter((file) => /restate|native/i.test(texts.get(file) ?? ''))).toEqual([]);
  const drivers = own.flatMap((file) => imports.get(file) ?? []);
  expect(drivers.filter((target) => /^src\/(log|repository)\//.test(target))).toEqual([]);
});

test('the Restate engine does not import the native engine', () => {
  const own = files.filter((file) => file.startsWith('src/engines/restate/'));
  const targets = own.flatMap((file) => imports.get(file) ?? []);
  expect(targets.filter((target) => target.startsWith('src/engines/native/'))).toEqual([]);
});

test('the folder of a test mirrors one of src/, unless the test is about the whole project', () => {
  const folders = new Set(TEST_FILES.map((file) => file.split('/').slice(1, -1).join('/')));
  const strays = [...folders].filter((one) => !/^project\b/.test(one) && !existsSync(join(root, 'src', one)));
  expect(strays).toEqual([]);
});

test('side-effect-free directories import only their allowed packages', () => {
  const loud = files.flatMap((file) => {
    const allowed = quietIn(file);
    const packages = (imports.get(file) ?? [])
      .filter((target) => !target.startsWith('src/'))
      .map(packageName);
    return packages
      .filter((name) => allowed?.includes(name) === false)
      .map((name) => `${file} imports ${name}`);
  });
  expect(loud).toEqual([]);
});

test('there are no import cycles, including type imports', () => {
  expect(cycles()).toEqual([]);
});

test('a command imports only the entry point and the published documents of another command', () => {
  const internal = files.flatMap((file) =>
    (imports.get(file) ?? [])
      .filter(
        (target) => findCommand(file) && findCommand(target) && findCommand(file) !== findCommand(target),
      )
      .filter((target) => !ENTRY_POINT.test(target) && !DOCUMENTS.test(target))
      .map((target) => `${file} imports ${target}`),
  );
  expect(internal).toEqual([]);
});

test('file names are in camel case', () => {
  expect(files.filter((file) => !/\/[a-z][a-zA-Z0-9]*\.ts$/.test(file))).toEqual([]);
});

test('no two commands import each other, directly or through others', () => {
  const calls = new Map<string, Set<string>>();
  for (const [file, targets] of imports) {
    const command = findCommand(file);
    if (command === undefined) continue;
    const others = targets
      .flatMap((target) => findCommand(target) ?? [])
      .filter((other) => other !== command);
    calls.set(command, new Set([...(calls.get(command) ?? []), ...others]));
  }
  expect(calls.size).toBeGreaterThan(10);
  // A set's iterator also visits what is added on the way, so this computes the transitive closure.
  for (const reached of calls.values())
    for (const command of reached) for (const next of calls.get(command) ?? []) reached.add(next);
  expect([...calls].filter(([command, reached]) => reached.has(command)).map(([command]) => command)).toEqual(
    [],
  );
});

test('only the step runner journals the steps of a plan, so no step can run unless the plan lists it', () => {
  const journaling = files.filter(
    (file) =>
      /^src\/(commands|plans|engines)\//.test(file) && /journal\s*\.step\b/.test(code(texts.get(file) ?? '')),
  );
  expect(journaling).toEqual(['src/plans/steps.ts']);
});

test('only core/findings creates findings', () => {
  const literal = `'(${Object.keys(EXPLAINED).join('|')})'`;
  // A finding gets its code from a literal, or from a parameter of a function that builds findings.
  const creation = new RegExp(`\\bcode: (FindingCode\\b|[^,;]*${literal})`);
  const creators = files.filter((file) => creation.test(code(texts.get(file) ?? '')));
  expect(creators.length).toBeGreaterThan(10);
  expect(creators.filter((file) => !file.startsWith('src/core/findings/'))).toEqual([]);
});

test('the drafts of plans depend only on pure modules', () => {
  // A `plan.ts` beside a `draft.ts` adds the steps, which have effects. Any other one holds the draft itself.
  const addsSteps = (file: string) => file.endsWith('/plan.ts') && texts.has(join(dirname(file), 'draft.ts'));
  const plans = files.filter(
    (file) => /^src\/commands\/.*(Plan|\/plan|\/draft)\.ts$/.test(file) && !addsSteps(file),
  );
  expect(plans.length).toBeGreaterThan(0);
  const reached = plans.flatMap((plan) => [...closure(plan)].map((file) => [plan, file] as const));
  expect(
    reached.filter(([, file]) => !plans.includes(file) && !PURE.some((place) => file.startsWith(place))),
  ).toEqual([]);
});

test('no file uses a banned construct, such as the clock in side-effect-free code', () => {
  expect(files.flatMap((file) => banned(file))).toEqual([]);
});

test.each(READERS)('the only file that %s is %s', (_, reader, pattern) => {
  expect(files.filter((file) => pattern.test(code(texts.get(file) ?? '')))).toEqual([reader]);
});

test('no file reads a whole file or reply without a limit', () => {
  expect(files.filter((file) => UNLIMITED_READ.test(code(texts.get(file) ?? '')))).toEqual([]);
});

test('no file except a catalogue exceeds the line limit', () => {
  const long = files.filter((file) => !CATALOGUES.some((catalogue) => catalogue.test(file)));
  expect(long.map((file) => [file, lines(file)] as const).filter(([, count]) => count > MAX_LINES)).toEqual(
    [],
  );
});

test("no file except a command's entry point consists only of re-exports", () => {
  const barrels = files.filter((file) => {
    const statements = code(texts.get(file) ?? '')
      .split('\n')
      .filter((line) => line.trim() !== '');
    return (
      statements.length > 0 &&
      statements.every((line) => /^(export (type )?(\*|\{).* from |\s+\w+,|\} from )/.test(line))
    );
  });
  expect(barrels.filter((file) => !ENTRY_POINT.test(file))).toEqual([]);
});

test('every file is imported or is an entry point', () => {
  const used = new Set([...imports.values()].flat());
  expect(files.filter((file) => !used.has(file) && !ENTRIES.some((entry) => entry.test(file)))).toEqual([]);
});

/** Returns the index of the file's layer. A file outside all layers ranks above them. */
function layerOf(file: string): number {
  const index = LAYERS.findIndex((layer) => file.startsWith(`src/${layer}/`));
  return index < 0 ? LAYERS.length : index;
}

function findCommand(file: string): string | undefined {
  return /^src\/commands\/(?!shared\/)([^/]+)\//.exec(file)?.[1];
}

function quietIn(file: string): readonly string[] | undefined {
  return Object.entries(QUIET).find(([folder]) => file.startsWith(`${folder}/`))?.[1];
}

/** Returns the import cycles, each as a sorted list of files that all reach each other. */
function cycles(): string[][] {
  const reached = new Map(files.map((file) => [file, reachedFrom(file)]));
  const seen = new Set<string>();
  return files.flatMap((file) => {
    if (seen.has(file) || !reached.get(file)?.has(file)) return [];
    const cycle = files.filter((other) => reached.get(file)?.has(other) && reached.get(other)?.has(file));
    for (const other of cycle) seen.add(other);
    return [cycle];
  });
}

/**
 * Returns a file's transitive imports, including type imports. The file itself is included only if it is part
 * of a cycle.
 */
function reachedFrom(start: string): Set<string> {
  const seen = new Set<string>();
  const next = [...(imports.get(start) ?? [])];
  for (let file = next.pop(); file !== undefined; file = next.pop()) {
    if (seen.has(file)) continue;
    seen.add(file);
    next.push(...(imports.get(file) ?? []));
  }
  return seen;
}

/**
 * Returns a file and its transitive imports. Type-only imports are left out, because they have no effect at
 * run time.
 */
function closure(start: string): Set<string> {
  const seen = new Set<string>();
  const next = [start];
  for (let file = next.pop(); file !== undefined; file = next.pop()) {
    if (seen.has(file)) continue;
    seen.add(file);
    next.push(...(valueImports.get(file) ?? []).filter((target) => target.startsWith('src/')));
  }
  return seen;
}

function banned(file: string): string[] {
  const isQuiet = quietIn(file) !== undefined;
  const text = code(texts.get(file) ?? '');
  // Notes and checker directives appear in comments, which `code` strips, so they are matched against the raw
  // text.
  const raw = texts.get(file) ?? '';
  return BANS.flatMap(({ what, pattern, isAnywhere }) => {
    if (!isQuiet && !isAnywhere) return [];
    const where = what === 'a note for later' || what === 'a silenced checker' ? raw : text;
    return pattern.test(where) ? [`${file} has ${what}`] : [];
  });
}

function packageName(specifier: string): string {
  if (specifier.startsWith('node:')) return specifier;
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}

function importsOf(file: string, text: string): string[] {
  const pattern = /(?:\bfrom\s+|\bimport\s*\(\s*|\bimport\s+)'([^'\s]+)'/g;
  return [...text.matchAll(pattern)].map(([, specifier = '']) =>
    specifier.startsWith('.') ? relative(root, resolve(root, dirname(file), specifier)) : specifier,
  );
}

function code(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/(^|\s)\/\/.*$/gm, '')
    .replace(/`(?:\\.|[^`\\])*`/g, (literal) => literal.replace(/(^|\})[^$]*?(\$\{|$)/g, '$1 $2'));
}

function lines(file: string): number {
  return (texts.get(file) ?? '').split('\n').length;
}

function sourceFiles(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.ts'))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();
}
