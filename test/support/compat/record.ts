import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { type Files, readFiles, writeArchive } from './archive.ts';
import { Build, CHECKOUT, Operator } from './build.ts';
import { type Features, findFeatures } from './features.ts';
import * as history from './history.ts';
import { writeMoments, writeRotatedKeys } from './nativeArchives.ts';
import { writeRestateArchive } from './restateArchive.ts';
import * as surface from './surface.ts';

/**
 * `npm run record-release -- COMMIT` builds that commit and writes its interface and fixtures to
 * `releases/COMMIT/`. With names after the commit, it adds only those fixtures to an existing record.
 */

interface Recorder {
  write(operator: Operator, features: Features): Promise<void>;
  /** The paths that the fixture contains. */
  readonly paths: RegExp;
}

const AFTER_TOTAL_LOSS = /^repository\/|^[^/]+$/;

/** The fixtures that can be recorded separately. */
const RECORDERS: Record<string, Recorder> = {
  crashed: { write: history.crashUnderLoad, paths: /^(data|metastore|repository)\/|^[^/]+$/ },
  moments: { write: writeMoments, paths: AFTER_TOTAL_LOSS },
  'rotated-keys': { write: writeRotatedKeys, paths: AFTER_TOTAL_LOSS },
  'restate-archive': { write: writeRestateArchive, paths: /^repository\/|^written\.json$/ },
};

const [commit = '', ...requested] = process.argv.slice(2);
if (!/^\w[\w.-]*$/.test(commit) || requested.some((name) => !Object.hasOwn(RECORDERS, name)))
  fail(`Usage: npm run record-release -- COMMIT|TAG [${Object.keys(RECORDERS).join('|')}]...`);
const target = join(CHECKOUT, 'test/support/compat/releases', commit);
const isWhole = requested.length === 0;
if (!isWhole && !existsSync(target)) fail(`${commit} has no record yet. Record the whole release first.`);
for (const path of isWhole ? [target] : requested.map((name) => join(target, `${name}.br`)))
  if (existsSync(path)) fail(`${path} exists. The record of a release must not change.`);

const host = hostname();
// Some commands of the release run inside this process.
await import('./anonymous.mjs');
const { root } = await Build.ofCommit(commit);
const build = new Build(root, {
  NODE_OPTIONS: `--import=${join(CHECKOUT, 'test/support/compat/anonymous.mjs')}`,
});
const stdoutOf = async (args: string[]) => (await build.must([0], args)).stdout;
const listMetrics = (page: string) => surface.parseMetrics(surface.omitDeprecatedMetrics(page));
const DIR = history.FIXTURE_DIR;
const archives = new Map<string, Files>();

const documents = isWhole ? await recordInterfaceAndRuns() : {};
for (const fixture of isWhole ? Object.keys(RECORDERS) : requested)
  await inSandbox(async (operator) => {
    const { write, paths } = RECORDERS[fixture];
    await write(operator, findFeatures(commit));
    archives.set(fixture, await readFiles(operator.dir, (path) => paths.test(path) && isPortable(path)));
  }, `${DIR}-${commit}-${fixture}`);

for (const [name, files] of archives)
  for (const [path, { bytes }] of Object.entries(files))
    if ([CHECKOUT, root, `@${host}`, `"${host}`].some((word) => bytes.includes(word)))
      fail(`${path} in the fixture ${name} names this machine. Nothing was recorded.`);

await mkdir(target, { recursive: true });
for (const [name, text] of Object.entries(documents)) await writeFile(join(target, name), text);
for (const [name, files] of archives) await writeArchive(join(target, `${name}.br`), files);
process.stdout.write(`Recorded ${commit} in ${target}.\n`);

/** Returns the files that describe the interface. The clusters that it starts for them become fixtures too. */
async function recordInterfaceAndRuns(): Promise<Record<string, string>> {
  const native = await inSandbox(async (operator) => {
    await history.startLoaded(operator);
    const { logServers } = await operator.json('sandbox status');
    const api = (await (await fetch(`${logServers[0].url}/openapi.json`)).json()) as surface.OpenApi;
    const logServer = await (await fetch(`${logServers[0].url}/metrics`)).text();
    const follower = await surface.scrapeFollower(operator, /^vlog_dr_rebuild_proven/m);
    await history.loseMetaStore(operator);
    await saveStopped(operator, 'metastore-lost');
    await history.interruptRebuild(operator);
    await saveStopped(operator, 'rebuild-killed');
    await history.finishRebuild(operator);
    await history.damageAndLeaveRunOpen(operator);
    await saveStopped(operator, 'damaged');
    return { api, logServer, follower: follower.page };
  });

  const restateFollower = await inSandbox(async (operator) => {
    await history.startRestate(operator);
    const { page } = await surface.scrapeFollower(operator, /register="/);
    await history.saveRestatePlans(operator);
    archives.set(
      'restate',
      await readFiles(DIR, (path) => /^(plans|state|repository)\/|^vlog-dr/.test(path) && isPortable(path)),
    );
    return page;
  });

  await inSandbox(async () => {
    for (const seed of ['1', '2'])
      await build.must([0], ['drill', 'run', 'lost-metastore', '--seed', seed, '--report', DIR]);
    archives.set('drills', await readFiles(DIR));
  });
  archives.set('playbooks', await readFiles(join(root, 'playbooks')));

  const recorded: surface.Surface = {
    commands: await surface.readCommands(build),
    environment: await surface.readEnvironment(build),
    ...(await surface.readCodes(build)),
    playbooks: (await readdir(join(root, 'playbooks'))).map((name) => name.replace(/\.yaml$/, '')),
    drills: JSON.parse(await stdoutOf(['drill', 'list', '--json'])).scenarios.map(
      ({ name }: { name: string }) => name,
    ),
    metrics: {
      logServer: listMetrics(native.logServer),
      follower: listMetrics(native.follower),
      restateFollower: listMetrics(restateFollower),
    },
    routes: {
      logServer: surface.operationsIn(native.api).map(([route]) => route),
      metaStore: await surface.readMetaStoreRoutes(build),
    },
    exports: await surface.readExports(build),
  };
  const shapes = {
    ...(await surface.readSchemas(async (args) => surface.omitDeprecatedFields(await stdoutOf(args)))),
    ...surface.readHttpShapes(native.api),
  };
  return {
    'surface.json': `${JSON.stringify(recorded, undefined, 2)}\n`,
    'shapes.jsonl': Object.entries(shapes)
      .map((one) => `${JSON.stringify(one)}\n`)
      .join(''),
    'api.d.ts.txt': await readFile(join(root, 'dist/client/api.d.ts'), 'utf8'),
  };
}

async function inSandbox<T>(work: (operator: Operator) => Promise<T>, dir = DIR): Promise<T> {
  if (existsSync(dir)) fail(`${dir} is in the way. Remove it and try again.`);
  const operator = new Operator(build, dir);
  try {
    return await work(operator);
  } finally {
    if (existsSync(join(dir, 'sandbox.json'))) await operator.run('sandbox down');
    await rm(dir, { recursive: true, force: true });
  }
}

/** Stops the cluster, copies it, and starts it again. */
async function saveStopped(operator: Operator, name: string): Promise<void> {
  await operator.run('sandbox down');
  archives.set(name, await readFiles(DIR, isPortable));
  await operator.run('sandbox start s1 s2 s3 s4 m1');
}

/**
 * Excludes process ids and locks. They are meaningless on another machine, which would assume that the
 * process holding a lock is still alive.
 */
function isPortable(path: string): boolean {
  return !/^(run|output)\/|\/lock\/|-lock$/.test(path);
}

function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}
