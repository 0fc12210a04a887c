/**
 * `npm run restate:versions -- 1.6.2 1.8.1` tests each kind of disaster once against each given Restate
 * version, on a new cluster every time. It then updates the table in `docs/restate/setup.md`. Each
 * server version is installed from npm into its own directory.
 *
 * `npm run restate:versions -- --drills 1.8.1` runs every Restate drill instead, and changes no file. It also
 * accepts the path of a `restate-server` program in place of a version.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs, promisify } from 'node:util';

const BIN = new URL('../../../bin/vlog-dr.js', import.meta.url).pathname;
const PAGE = new URL('../../../docs/restate/setup.md', import.meta.url).pathname;
const run = promisify(execFile);

/**
 * Each entry describes a disaster and the extra flags that `rebuild-metastore` needs to recover from it.
 * `isBlind` means that no node remembers the registered services.
 */
const DISASTERS = {
  'two of three nodes lose their metadata': { on: 'builtin', lose: ['--keep', '1'], flags: [] },
  'all nodes lose it, with a backup': { on: 'builtin', lose: [], flags: [] },
  'all nodes lose it, without one': {
    on: 'builtin',
    lose: [],
    isBlind: true,
    flags: ['--no-backup', '--replication', '{node: 2}'],
  },
  'the etcd is emptied': { on: 'etcd', lose: [], flags: [] },
  'two of three nodes are gone with their disks': {
    on: 'etcd',
    wipe: ['n2', 'n3'],
    flags: ['--without-silent'],
  },
};

/** Returns a command's JSON result, whatever its exit code is. */
async function vlogDr(args, env) {
  const options = { env, maxBuffer: 1 << 28 };
  const { stdout } = await run(process.execPath, [BIN, ...args, '--json'], options).catch((failure) => {
    if (typeof failure.code === 'number' && failure.stdout) return failure;
    throw failure;
  });
  const answer = JSON.parse(stdout);
  if (answer.error === undefined) return answer;
  throw new Error(`${args.join(' ')}: ${answer.error.code} ${answer.error.message}`);
}

class Sandbox {
  constructor(dir, env) {
    this.dir = dir;
    this.env = env;
  }

  static async up(metaStore, server) {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-disasters-'));
    const sandbox = new Sandbox(dir, { ...process.env, ...(server && { VLOG_DR_RESTATE_SERVER: server }) });
    const repository = `file://${dir}.repo`;
    const shape = ['--driver', 'restate', '--logs', '3', '--metastore', metaStore];
    await sandbox.cli('sandbox', 'up', ...shape, '--repo', repository);
    return sandbox;
  }

  async cli(...args) {
    const place = args[0] === 'sandbox' ? ['--dir', this.dir] : ['--config', join(this.dir, 'vlog-dr.yaml')];
    return await vlogDr([...args, ...place], this.env);
  }

  /** Registers both versions of the bank application again. */
  async deploy() {
    const { restate } = await this.cli('sandbox', 'status');
    const headers = { 'content-type': 'application/json' };
    for (const uri of [restate.counters.url, `${restate.counters.url}/v2`]) {
      const body = JSON.stringify({ uri, force: true });
      await fetch(`${restate.admin[0]}/deployments`, { method: 'POST', headers, body });
    }
  }

  /**
   * Throws if the bank application's check finds a fault. With `mayLose`, lost payments and unbalanced totals
   * are allowed.
   */
  async check({ mayLose = false } = {}) {
    const { faults } = await this.cli('sandbox', 'load', '--bank', '--check');
    const wrong = faults.filter(({ kind }) => !(mayLose && ['lost', 'unbalanced'].includes(kind)));
    if (wrong.length > 0) throw new Error(wrong.map(({ message }) => message).join(' '));
  }

  async down() {
    await this.cli('sandbox', 'down', '--delete');
    await rm(`${this.dir}.repo`, { recursive: true, force: true });
  }
}

/** Recovers the cluster and checks the bank. Returns the consents that the recovery needed. */
async function recover(sandbox, { flags, isBlind, mayLose }) {
  const rebuild = ['rebuild-metastore', ...flags];
  const { needs, verdict, problems } = await sandbox.cli(...rebuild);
  if (verdict === 'contradiction') throw new Error(problems.join(' '));
  const given = needs.flatMap((flag) => flag.split(' '));
  // `results` is absent if there was nothing to do.
  const { results = [] } = await sandbox.cli(...rebuild, ...given, '--apply', '--yes');
  const stuck = results.find(({ writable }) => !writable);
  if (stuck) throw new Error(`log ${stuck.logId} takes no records: ${stuck.detail}`);
  if (isBlind) await sandbox.deploy();
  await sandbox.check({ mayLose });
  return needs;
}

/**
 * Installs the given version of `restate-server` from npm if necessary, and returns the path of its binary.
 */
async function serverOf(version) {
  const dir = join(tmpdir(), `restate-server-${version}`);
  const platform = `restate-server-${process.platform}-${process.arch}`;
  const program = join(dir, 'node_modules', '@restatedev', platform, 'bin', 'restate-server');
  if (existsSync(program)) return program;
  await mkdir(dir, { recursive: true });
  await writeFile(join(dir, 'package.json'), '{"private":true}');
  await run('npm', ['install', '--no-audit', '--no-fund', `@restatedev/restate-server@${version}`], {
    cwd: dir,
  });
  return program;
}

async function eachOn(version) {
  const server = await serverOf(version);
  const cells = [];
  for (const [name, disaster] of Object.entries(DISASTERS)) {
    const sandbox = await Sandbox.up(disaster.on, server);
    try {
      await sandbox.cli('sandbox', 'load', '--bank', '--entries', '100');
      // These disasters can destroy in-flight jobs, so run a check first, which finishes the jobs. The drills
      // cover the loss of in-flight jobs.
      if (disaster.isBlind || disaster.wipe) await sandbox.check();
      await sandbox.cli('backup', '--no-data');
      if (disaster.wipe) await sandbox.cli('sandbox', 'wipe', ...disaster.wipe);
      else await sandbox.cli('sandbox', 'lose-metastore', ...disaster.lose);
      const needs = await recover(sandbox, { ...disaster, mayLose: disaster.wipe !== undefined });
      const consents = [...new Set(needs.map((flag) => flag.split(' ')[0]))];
      cells.push(consents.length === 0 ? 'yes' : `yes, with \`${consents.join('`, `')}\``);
    } catch (error) {
      cells.push('no');
      console.error(`${version}, ${name}: ${error.message}`);
    } finally {
      await sandbox.down();
    }
    console.log(`${version}, ${name}: ${cells.at(-1)}`);
  }
  return `| ${version} | ${cells.join(' | ')} |`;
}

/** Tests each version and writes its row to the table immediately. The rows of other versions are kept. */
async function table(versions) {
  const head = ['Restate', ...Object.keys(DISASTERS)];
  const lines = [`| ${head.join(' | ')} |`, `|${'---|'.repeat(head.length)}`];
  const marked = /(<!-- versions -->\n)([\s\S]*?)(\n<!-- \/versions -->)/;
  for (const version of versions) {
    const row = await eachOn(version);
    const page = await readFile(PAGE, 'utf8');
    const known = (marked.exec(page)?.[2] ?? '').split('\n').filter((line) => /^\| \d/.test(line));
    const rows = [...known.filter((line) => !line.startsWith(`| ${version} `)), row].sort(byVersion);
    const text = [...lines, ...rows].join('\n');
    await writeFile(
      PAGE,
      page.replace(marked, (_, before, __, after) => `${before}${text}${after}`),
    );
  }
}

const byVersion = (one, other) => one.localeCompare(other, 'en', { numeric: true });

/** Runs every Restate drill on each server. The exit code is 1 if a drill fails. */
async function drills(servers) {
  const { scenarios } = await vlogDr(['drill', 'list'], process.env);
  const names = scenarios.map(({ name }) => name).filter((name) => name.startsWith('restate-'));
  for (const server of servers) {
    const program = server.includes('/') ? resolve(server) : await serverOf(server);
    const env = { ...process.env, VLOG_DR_RESTATE_SERVER: program };
    for (const name of names) {
      const { ok, problems, lostEntries, ackedEntries } = await vlogDr(
        ['drill', 'run', name, '--seed', '1'],
        env,
      );
      const outcome = ok ? `held, ${lostEntries} of ${ackedEntries} lost` : `FAILED: ${problems.join(' ')}`;
      console.log(`${server}, ${name}: ${outcome}`);
      if (!ok) process.exitCode = 1;
    }
  }
}

const { values, positionals } = parseArgs({
  options: { drills: { type: 'boolean' } },
  allowPositionals: true,
});
await (values.drills ? drills : table)(positionals);
