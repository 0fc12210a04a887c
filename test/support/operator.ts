import { readFile, writeFile } from 'node:fs/promises';
import type { Assessment } from '../../src/core/findings/assessment.ts';
import type { AckedEntry, LostEntry } from '../../src/engines/native/verify/verifyAcked.ts';
import type { Random } from '../../src/system/ports.ts';
import type { CliResult, CliSandbox } from './cli.ts';

const MOST_LOOKS = 40;
const MOST_IN_A_ROW = 12;
/**
 * On average, one in this many `--apply` commands is killed partway. The operator then assesses again and
 * continues.
 */
const ONE_IS_KILLED_OF = 6;
/**
 * The limit on how often the same advice may repeat. A repeat is tolerated because a server may have been
 * slow.
 */
const PATIENCE = 2;
/** Read-only commands, which only give more detail or ask questions. */
const LOOKS_ONLY =
  /^vlog-dr (doctor|verify|backups verify|keys list|assess|runs list|playbook)\b(?!.*--apply)/;
const ACCEPTS = /--accept-|--choose-side|--old-metastore-destroyed|--repository-destroyed/;

/** Facts about the disaster that the operator knows and that no server can report. */
export interface Known {
  /** A majority of the etcd members is lost, including their disks. */
  majorityGone: boolean;
  /** If the repository is lost, the snapshot mode with which the logs used it. */
  repositoryGone: 'required' | 'best-effort' | undefined;
  /** Servers that will never answer again. */
  readonly gone: Set<string>;
}

/**
 * A simulated operator who runs the suggested commands verbatim until there are no more, and records the
 * losses that were reported.
 */
export class Operator {
  readonly known: Known = { majorityGone: false, repositoryGone: undefined, gone: new Set() };
  /** Everything that happened, in order, to help debug a failure. */
  readonly story: string[] = [];
  #stated: Stated[] = [];
  readonly #recorded = new Set<string>();
  readonly #sandbox: CliSandbox;
  readonly #random: Random;
  /** Whether the operator accepts a possible loss while servers that may return are still down. */
  readonly #accepts: boolean;

  constructor(sandbox: CliSandbox, random: Random) {
    this.#sandbox = sandbox;
    this.#random = random;
    this.#accepts = random.below(2) === 1;
  }

  /**
   * Follows the advice of `assess`. `isAll` means that no more servers will return, so the operator gives
   * every consent that is requested.
   */
  async follow(isAll: boolean): Promise<void> {
    let before = '';
    let unchanged = 0;
    for (let n = 0; n < MOST_LOOKS; n += 1) {
      const looked = await this.#run('assess');
      // This operator plans again after a kill. The one in `obedient/` resumes the run.
      const next = nextIn(looked).filter((line) => !line.includes(' runs resume '));
      if (next.length === 0 || !this.#isGone(next[0])) return;
      unchanged = looked.stdout === before ? unchanged + 1 : 0;
      if (unchanged >= PATIENCE) throw new Error(`the same again: ${next}\n${looked.stdout}`);
      before = looked.stdout;
      const playbook = this.#findPlaybook(looked);
      // The MetaStore is only stopped, and will return.
      if (playbook === undefined && /^Next: start the MetaStore/m.test(looked.stdout)) return;
      if (!(await (playbook === undefined ? this.#type(next, isAll) : this.#play(playbook, isAll)))) return;
    }
    throw new Error(`no end after ${MOST_LOOKS} looks`);
  }

  /**
   * Runs the commands, and those that they suggest in turn. Returns false if the operator cannot continue
   * until a server returns.
   */
  async #type(lines: readonly string[], isAll: boolean): Promise<boolean> {
    const queue = [...lines];
    let typed = 0;
    for (let line = queue.shift(); line !== undefined && typed < MOST_IN_A_ROW; line = queue.shift()) {
      if (LOOKS_ONLY.test(line)) continue;
      if (ACCEPTS.test(line) && !(isAll || this.#accepts || this.#isTrue(line))) return false;
      const isApplied = line.includes('--apply');
      // The operator consents to the loss that is reported at this moment, so record it.
      if (isApplied && ACCEPTS.test(line)) await this.observe();
      const result = await this.#run(line.replace(/^vlog-dr /, ''));
      typed += 1;
      queue.unshift(...nextIn(result));
    }
    return typed > 0;
  }

  /** Returns false for a command that would retire a server that is going to come back. */
  #isGone(line = ''): boolean {
    const [, server] = /^vlog-dr retire (\S+)/.exec(line) ?? [];
    return server === undefined || this.known.gone.has(server);
  }

  #isTrue(command: string): boolean {
    return command.includes('--repository-destroyed') && this.known.repositoryGone !== undefined;
  }

  async #run(line: string): Promise<CliResult> {
    const isApplied = line.includes('--apply');
    const words = line.split(' ');
    const isKilled = isApplied && this.#random.below(ONE_IS_KILLED_OF) === 0;
    const result = await this.#sandbox.run(
      isApplied ? [...words, '--yes'] : words,
      isKilled ? { killAtRecord: this.#random.below(12) + 1 } : {},
    );
    if (line !== 'assess')
      this.story.push(`${line.replace(/ --config \S+/, '')} (${result.code ?? 'killed'})`);
    if (isDone(result) && line.startsWith('backup')) this.known.repositoryGone = undefined;
    if (isDone(result) && /^force-new-cluster.* --apply/.test(line)) this.known.majorityGone = false;
    const said = `${result.stdout}\n${result.stderr}`;
    if (result.code === 1 || /E_UNEXPECTED|report it/.test(said))
      throw new Error(`vlog-dr ${line}: exit ${result.code}\n${said}`);
    if ((isApplied || words[0] === 'playbook') && result.code !== null && !isDone(result))
      this.story.push(said.split('\n').slice(-8).join(' | '));
    return result;
  }

  /** Returns the proposed playbook, if it asks about a disaster that only the operator knows of. */
  #findPlaybook({ stdout }: CliResult): string | undefined {
    const [, playbook] =
      /(?:\(playbook |If you cannot: `vlog-dr playbook run )([a-z-]+).*\s*$/.exec(stdout) ?? [];
    const isKnown =
      (playbook === 'metastore-majority-lost' && this.known.majorityGone) ||
      (playbook === 'repository-lost' && this.known.repositoryGone !== undefined);
    return isKnown ? playbook : undefined;
  }

  /**
   * Runs a playbook, and resumes it with each consent that it asks for. Returns false if the operator cannot
   * continue until a server returns.
   */
  async #play(playbook: string, isAll: boolean): Promise<boolean> {
    const file = this.#sandbox.file('answers.yaml');
    const answers: Record<string, string> = { members: 'gone', fate: 'gone', place: 'ready' };
    for (let line = `playbook run ${playbook}`; ; ) {
      await writeFile(file, JSON.stringify({ schemaVersion: 1, playbook, answers }));
      const result = await this.#run(`${line} --answers ${file} --yes`);
      const [, key, word = ''] = /set `(\S+)` (?:in it )?to "([^"]+)"/.exec(result.stderr) ?? [];
      const { metaStore, findings } = await this.observe();
      if (metaStore.health !== 'lost') this.known.majorityGone = false;
      if (findings.every(({ code }) => !code.includes('REPOSITORY'))) this.known.repositoryGone = undefined;
      if (key === undefined) return isAll || isDone(result);
      if (!(isAll || this.#accepts || this.#isTrue(`--${word}`))) return false;
      if (key in answers) throw new Error(`${key} was asked twice:\n${result.stderr}`);
      answers[key] = word;
      line = /playbook resume \w{26}/.exec(result.stderr)?.[0] ?? line;
    }
  }

  /** Runs `assess` and records the losses that it reports. */
  async observe(): Promise<Assessment> {
    const { stdout } = await this.#sandbox.run(['assess', '--json']);
    const found = JSON.parse(stdout) as Assessment;
    this.#stated.push(...statedIn(found), ...this.#newlyRecorded(found));
    return found;
  }

  /**
   * Returns the newly accepted losses at the end of a loglet. Each is returned only once, because a loss from
   * an earlier round must not excuse entries that were written since.
   */
  #newlyRecorded({ findings }: Assessment): Stated[] {
    return findings.flatMap(({ code, logId, logletId, message }) => {
      const [, from] = /acknowledged entries from position (\d+) on/.exec(message) ?? [];
      const name = `${logletId} ${from}`;
      if (code !== 'LOSS_RECORDED' || logId === undefined || from === undefined) return [];
      if (this.#recorded.has(name)) return [];
      this.#recorded.add(name);
      return [{ logId, from: BigInt(from), to: undefined }];
    });
  }

  /**
   * Throws if any problem remains that could be fixed. Returns the surviving logs: a log that lost its
   * register and all its disks leaves no trace.
   */
  async mustBeHealthy(): Promise<string[]> {
    const { findings, logs } = await this.observe();
    const left = logs.filter(({ segments }) => segments.length > 0).map(({ logId }) => String(logId));
    const wrong = findings.filter(
      ({ severity, code, logId, next }) =>
        severity !== 'info' &&
        !(code === 'SEGMENT_LOST' && logId !== undefined && !left.includes(logId)) &&
        !(code === 'SEGMENT_UNDER_REPLICATED' && next === null),
    );
    if (wrong.length > 0)
      throw new Error(
        `nothing is proposed, and: ${wrong.map((one) => `${one.code}: ${one.message}`).join('\n')}`,
      );
    return left;
  }

  /** Damage is detected only when data is read, so this reads everything and follows the resulting advice. */
  async verifyAll(): Promise<void> {
    const first = await this.#run('verify');
    if (first.code === 0) return;
    await this.#type(nextIn(first), true);
    await this.follow(true);
    const again = await this.#run('verify');
    if (again.code !== 0) throw new Error(`still: ${again.stdout}\n${again.stderr}`);
  }

  /**
   * Reads back every acknowledged entry. Entries that were reported as lost are removed from the record, and
   * any other loss is a failure.
   */
  async readBack(): Promise<void> {
    const acked = this.#sandbox.file('acked.jsonl');
    await this.observe();
    const stated = this.#stated;
    this.#stated = [];
    const { stdout, stderr, code } = await this.#sandbox.run(['verify', '--acked', acked, '--json']);
    if (code !== 0 && code !== 4) throw new Error(`verify --acked: exit ${code}\n${stdout}\n${stderr}`);
    const { lost } = JSON.parse(stdout) as { lost: LostEntry[] };
    if (lost.length === 0) return;
    const silent = lost.filter((one) => !isStated(one, stated));
    if (silent.length > 0)
      throw new Error(
        `${silent.length} of ${lost.length} lost entries were never stated: ` +
          `${JSON.stringify(silent.slice(0, 3), undefined, 1)}`,
      );
    this.story.push(`${lost.length} entries were lost, as stated`);
    const gone = new Set(lost.map((one) => `${one.logId}:${one.position}:${one.expected}`));
    const lines = (await readFile(acked, 'utf8')).split('\n').filter((line) => {
      if (line === '') return false;
      const { log = '1', position, sha256 } = JSON.parse(line) as AckedEntry;
      return !gone.has(`${log}:${position}:${sha256}`);
    });
    await writeFile(acked, lines.map((line) => `${line}\n`).join(''));
  }
}

/**
 * Whether the loss of this entry was reported. The problem may be `different`, because the log reuses
 * positions that were given up.
 */
function isStated({ logId, position, problem }: LostEntry, stated: readonly Stated[]): boolean {
  const at = BigInt(position);
  return (
    problem !== 'unreadable' &&
    stated.some((one) => one.logId === logId && one.from <= at && (one.to === undefined || at < one.to))
  );
}

interface Stated {
  readonly logId: string;
  readonly from: bigint;
  readonly to: bigint | undefined;
}

function statedIn({ logs }: Assessment): Stated[] {
  return logs.flatMap(({ logId, loss, segments }) =>
    [...loss.lost, ...loss.possiblyLost, ...segments.flatMap(({ missing }) => missing)].map(
      ({ from, to }) => ({
        logId,
        from: BigInt(from),
        to: to === undefined ? undefined : BigInt(to),
      }),
    ),
  );
}

/**
 * Whether the command completed. Exit code 3 means that it did, but that the cluster still needs attention.
 */
function isDone({ code }: CliResult): boolean {
  return code === 0 || code === 3;
}

/**
 * Returns all commands, in order, from the last `Next:` line of the output or of the error. This operator cannot
 * bring a server back, so a plan's last resort takes the place of that line.
 */
function nextIn({ stdout, stderr }: CliResult): string[] {
  const text = /^next: /im.test(stdout) ? stdout : stderr;
  const lines = text.split('\n');
  const last =
    lines.find((line) => line.startsWith('Last resort')) ??
    lines.findLast((line) => /^next: /i.test(line)) ??
    '';
  return [...last.matchAll(/`(vlog-dr [^`]+)`/g)].map(([, line = '']) => line);
}
