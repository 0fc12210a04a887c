import { appendFile, readdir, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { parse, stringify } from 'yaml';
import { Operator, type Result, until } from './build.ts';
import type { Features } from './features.ts';

/**
 * Lets a release write the repository of a native cluster. Each history ends with the loss of all disks, so
 * the repository holds the only copy of the entries.
 */

/** The file `written.json` of a fixture. It maps each value of `restore --to` to the entries of each log. */
export type WrittenEntries = Record<string, Record<string, string[]>>;

export const MEMBERS = 's1 s2 s3 m1';

const FOLLOW = 'backup --follow --data --assess-every 0';
/** A follower merges small objects once a loglet has 32 of them. */
const PERIODS_FOR_A_MERGE = 33;
/** The repository stores a larger entry compressed. */
const LARGE_ENTRY = 'A long entry, with text in UTF-8: größer, 更大. '.repeat(2_000);

/**
 * Writes moments in closed periods and in an open one, a restore point, and the records of a restore. Since
 * 0.7.0, the repository also has merged and inherited objects.
 */
export async function writeMoments(
  { build, dir }: Operator,
  { mergesAndInherits, applyFlag }: Features,
): Promise<void> {
  const operator = new InProcessOperator(build, dir);
  const site = await Site.start(operator);
  await site.appendToAll(LARGE_ENTRY);
  await operator.run('reconfigure 1 --apply --yes');
  const periods = mergesAndInherits ? PERIODS_FOR_A_MERGE : 3;
  for (let period = 0; period < periods; period += 1) {
    await site.append('1');
    await site.archive(period === 1 ? () => site.markMoment() : undefined);
  }
  if (mergesAndInherits) await site.mergeObjects(applyFlag);
  await site.appendToAll();
  await site.createPoint('before-the-loss');
  await site.appendToAll();
  await site.archive();
  await site.loseAndRestore(mergesAndInherits);

  await site.appendToAll();
  await site.archive();
  await site.appendToAll();
  await site.archiveAndCrash();
  await site.finish();
}

/**
 * Writes objects without a key, then with a first signing key and identity, and then with a second pair. The
 * configuration trusts only the second key at the end. The keys are created for this fixture alone.
 */
export async function writeRotatedKeys({ build, dir }: Operator, features: Features): Promise<void> {
  const operator = new InProcessOperator(build, dir);
  const site = await Site.start(operator);
  const revoke = (key: string) => operator.run(`keys revoke ${key} ${features.applyFlag} --yes`);
  const createKey = async (line: string): Promise<string> => (await operator.json(`keys ${line}`)).key;
  await site.appendToAll(LARGE_ENTRY);
  await operator.run('restore-point create');

  const first = await createKey('create --out DIR/first.pem');
  await site.setKeys({ trusted: [first], file: 'first.pem' });
  const identity = 'identity.txt';
  const recipient = await createKey(`create --encryption --out DIR/${identity}`);
  await site.setKeys({ trusted: [first], file: 'first.pem', recipients: [recipient], identity });
  await revoke('unsigned');
  await operator.run('reconfigure 1 --apply --yes');
  await site.appendToAll();
  await site.createPoint('before-the-rotation');
  if (features.mergesAndInherits) await site.loseAndRestore(true);

  const second = await createKey('rotate --out DIR/second.pem');
  const nextRecipient = await createKey('rotate --encryption --out DIR/second.txt');
  await appendFile(join(operator.dir, identity), await readFile(join(operator.dir, 'second.txt')));
  const keys = { file: 'second.pem', recipients: [nextRecipient], identity };
  await site.setKeys({ ...keys, trusted: [first, second] });
  await revoke(first);
  await site.setKeys({ ...keys, trusted: [second] });
  for (const name of ['first.pem', 'second.txt']) await rm(join(operator.dir, name));
  await site.appendToAll();
  if (features.hasMoments) await site.archive();
  else await operator.run('restore-point create');
  await site.finish();
}

/** Calls the release's program inside this process, because a history has dozens of short commands. */
class InProcessOperator extends Operator {
  override run(line: string): Promise<Result> {
    return this.call(line, {});
  }

  async call(line: string, { input = '', signal = new AbortController().signal }): Promise<Result> {
    const bundle = createRequire(import.meta.url)(join(this.build.root, 'dist/bundle/main.cjs'));
    // The bundle of 0.2.0 exports nothing, but that release also has its modules.
    const main = bundle.main ?? (await import(join(this.build.root, 'dist/main.js'))).main;
    const streams = {
      stdin: new PassThrough().end(input),
      stdout: new PassThrough(),
      stderr: new PassThrough(),
    };
    const printed = Promise.all([text(streams.stdout), text(streams.stderr)]);
    const code = await main(this.args(line), { ...streams, env: process.env, cwd: this.dir, signal });
    streams.stdout.end();
    streams.stderr.end();
    const [stdout, stderr] = await printed;
    if (code !== 0) throw new Error(`vlog-dr ${line}: exit ${code}\n${stdout}\n${stderr}`);
    return { code, stdout, stderr };
  }
}

/** A cluster with two logs, and the entries that have been appended to them. */
class Site {
  readonly #operator: InProcessOperator;
  readonly #repository: string;
  readonly #logs: Record<string, string[]> = { 1: [], 2: [] };
  readonly #written: WrittenEntries = {};

  private constructor(operator: InProcessOperator) {
    this.#operator = operator;
    this.#repository = join(operator.dir, 'repository');
  }

  static async start(operator: InProcessOperator): Promise<Site> {
    await operator.run('sandbox up --servers 3 --logs 2 --repo file://DIR/repository');
    return new Site(operator);
  }

  async append(logId: string, ...more: string[]): Promise<void> {
    const entries = this.#logs[logId];
    const texts = [0, 1, 2].map((index) => `log ${logId}, entry ${entries.length + index}`).concat(more);
    await this.#operator.call(`log append ${logId}`, { input: `${texts.join('\n')}\n` });
    entries.push(...texts);
  }

  async appendToAll(...more: string[]): Promise<void> {
    for (const logId of Object.keys(this.#logs)) await this.append(logId, ...more);
  }

  async createPoint(name: string): Promise<void> {
    await this.#operator.run(`restore-point create --name ${name}`);
    this.#written[name] = structuredClone(this.#logs);
  }

  async markMoment(): Promise<void> {
    this.#written[new Date().toISOString()] = structuredClone(this.#logs);
  }

  /** Runs a follower until it has archived all entries, and until `work` is done. It then closes its period. */
  async archive(work = async () => {}): Promise<void> {
    const stopping = new AbortController();
    const archived = this.#awaitMoment()
      .then(work)
      .finally(() => stopping.abort());
    await Promise.all([archived, this.#operator.call(FOLLOW, { signal: stopping.signal })]);
  }

  /** A follower that is killed leaves its period open, so only its batches hold the last entries. */
  async archiveAndCrash(): Promise<void> {
    const follower = this.#operator.start(FOLLOW);
    await this.#awaitMoment().finally(() => follower.child.kill('SIGKILL'));
    await follower.ended;
  }

  /** Lets the release merge the small objects of log 1 and delete them, without the usual delay. */
  async mergeObjects(applyFlag: string): Promise<void> {
    const listObjects = () => this.#list(/\/data\/1\/objects\/.*\.entries$/);
    const hasManyEntries = (name: string) => {
      const [, from, to] = /\/(\d+)-(\d+)-[^/]+$/.exec(name) ?? [];
      return Number(to) - Number(from) > PERIODS_FOR_A_MERGE;
    };
    const isMerged = async () => (await listObjects()).some(hasManyEntries);
    await this.archive(async () => void (await until('a merged object', isMerged)));
    // A prune deletes the small objects only if the merged one is an hour old.
    const earlier = new Date(Date.now() - 2 * 3_600_000);
    for (const name of await listObjects()) await utimes(join(this.#repository, name), earlier, earlier);
    await this.#operator.run(`backups prune --data ${applyFlag} --yes`);
    if ((await listObjects()).length > 3) throw new Error('The prune has kept the small objects.');
  }

  async loseAndRestore(inherits: boolean): Promise<void> {
    await this.#operator.run(`sandbox wipe ${MEMBERS}`);
    await this.#operator.run(`sandbox start ${MEMBERS}`);
    await this.#operator.run('restore --to latest --apply --yes');
    if (inherits && (await this.#list(/\.inherited\b/)).length === 0)
      throw new Error('The restored cluster has inherited no objects.');
  }

  async setKeys(keys: object): Promise<void> {
    const file = join(this.#operator.dir, 'vlog-dr.yaml');
    const config = parse(await readFile(file, 'utf8'));
    await writeFile(file, stringify({ ...config, repository: { ...config.repository, keys } }));
  }

  async finish(): Promise<void> {
    await this.#operator.run(`sandbox wipe ${MEMBERS}`);
    const written: WrittenEntries = { ...this.#written, latest: this.#logs };
    await writeFile(join(this.#operator.dir, 'written.json'), JSON.stringify(written));
  }

  async #awaitMoment(): Promise<void> {
    const now = Date.now();
    // The name of a batch includes the times of its period's first and last moment.
    const isLater = (name: string) => Number(/\/\d+-\d+-(\d+)-[^/]+$/.exec(name)?.[1]) > now;
    await until('a moment', async () => (await this.#list(/\.batch\b/)).some(isLater));
  }

  async #list(like: RegExp): Promise<string[]> {
    return (await readdir(this.#repository, { recursive: true })).filter((name) => like.test(name));
  }
}
