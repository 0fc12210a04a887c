import { formatInvocationId } from '../../../src/core/restate/application/invocationId.ts';
import type { Rng } from '../sim/rng.ts';
import { type Command, encodeCommand, type Schema } from './formats.ts';
import type { TrueTime } from './time.ts';

export interface TrueRecord {
  /** Unique in the whole run. */
  readonly id: number;
  /** The true time of the commit. */
  readonly at: number;
  /** The time by the clock of the node that appended the record. */
  readonly stamp: number;
  readonly command: Command;
  readonly body: Uint8Array;
}

export interface TrueLog {
  /** The record with the LSN n has the index n − 1. Trimmed records stay here. */
  readonly records: TrueRecord[];
  segments: { readonly index: number; readonly base: number }[];
  /** The first LSN that the nodes still hold. */
  first: number;
}

/** One line of history. A rollback of the volumes and a restore each end a line and begin another. */
export interface Line {
  readonly fingerprint: bigint;
  readonly since: number;
  readonly logs: readonly TrueLog[];
  /** Every version that was registered, with the true time. */
  readonly schemas: (Schema & { readonly at: number })[];
  readonly rules: { readonly version: number; readonly at: number }[];
  /** The version of the chains and the generation of the nodes. */
  version: number;
}

export function last<T>(all: readonly T[]): T {
  const one = all.at(-1);
  if (one === undefined) throw new Error('the list is empty');
  return one;
}

export function listCommands<Kind extends Command['kind']>(
  records: readonly TrueRecord[],
  kind: Kind,
): Extract<Command, { kind: Kind }>[] {
  return records.flatMap(({ command }) =>
    command.kind === kind ? [command as Extract<Command, { kind: Kind }>] : [],
  );
}

/** The invocations that have begun and not ended in these records. */
export function listRunning(records: readonly TrueRecord[]): Extract<Command, { kind: 'pin' }>[] {
  const ended = new Set(listCommands(records, 'end').map(({ invocation }) => invocation));
  return listCommands(records, 'pin').filter(({ invocation }) => !ended.has(invocation));
}

export function copyLine(line: Line): Line {
  return {
    ...line,
    logs: line.logs.map((log) => ({ ...log, records: [...log.records] })),
    schemas: [...line.schemas],
    rules: [...line.rules],
  };
}

/** What really happened in a Restate cluster: its application, its deployments and its logs. */
export class Truth {
  readonly lines: Line[];
  /** How far the clock of each of the three nodes is ahead. Node n + 1 leads the partition n. */
  readonly nodeSkews: readonly number[];
  readonly #time: TrueTime;
  readonly #rng: Rng;
  readonly #release: '1.7' | '1.8';
  #ids = 0;

  constructor(time: TrueTime, rng: Rng) {
    this.#time = time;
    this.#rng = rng;
    this.#release = rng.pick(['1.7', '1.8'] as const);
    const skew = rng.pick([0, 0, 20]);
    this.nodeSkews = [0, 1, 2].map(() => rng.between(-skew, skew));
    const logs = Array.from({ length: rng.pick([1, 2, 2, 2, 3]) }, () => ({
      records: [],
      segments: [{ index: 0, base: 1 }],
      first: 1,
    }));
    const schemas = [{ version: 1, deployments: ['dp_0'], at: time.now }];
    this.lines = [{ fingerprint: 100n, since: time.now, logs, schemas, rules: [], version: 1 }];
    for (const logId of logs.keys()) this.announce(logId);
  }

  get line(): Line {
    return last(this.lines);
  }

  /** Begins a line from a copy. Restarted nodes seal every log and continue it in a new segment. */
  begin(copy: Line): void {
    this.lines.push({ ...copyLine(copy), since: this.#time.now });
    for (const logId of copy.logs.keys()) this.extend(logId);
  }

  extend(logId: number): void {
    const log = this.log(logId);
    const base = log.records.length + 1;
    const next = { index: last(log.segments).index + 1, base };
    log.segments = [...log.segments.filter((segment) => segment.base < base), next];
    this.line.version += 1;
  }

  trim(logId: number, first: number): void {
    const log = this.log(logId);
    log.first = Math.max(log.first, Math.min(first, log.records.length + 1));
    log.segments = log.segments.filter((_, index, all) => (all[index + 1]?.base ?? Infinity) > log.first);
    this.line.version += 1;
  }

  log(logId: number): TrueLog {
    return last(this.line.logs.slice(logId, logId + 1));
  }

  /** Registers or removes a deployment, or changes the rules. The partitions learn of it at once or later. */
  reconfigure(): string {
    const { schemas, rules, logs } = this.line;
    const { version, deployments } = last(schemas);
    const at = this.#time.now;
    const change = this.#rng.pick(['deploy', 'deploy', 'remove', 'rules'] as const);
    // The previous change has reached at least one partition by now.
    this.announce(this.#rng.below(logs.length));
    this.#ids += 1;
    if (change === 'rules') rules.push({ version: (rules.at(-1)?.version ?? 0) + 1, at });
    else if (change === 'remove' && deployments.length > 1)
      schemas.push({ version: version + 1, deployments: deployments.slice(1), at });
    else schemas.push({ version: version + 1, deployments: [...deployments, `dp_${this.#ids}`], at });
    for (const logId of logs.keys()) if (this.#rng.chance(0.6)) this.announce(logId);
    return change;
  }

  /**
   * Makes a partition's leader write the newest deployments and rules into its log, unless it has done so.
   */
  announce(logId: number): void {
    const { records } = this.log(logId);
    const [schema, rules] = [last(this.line.schemas), this.line.rules.at(-1)];
    if (listCommands(records, 'schema').at(-1)?.schema.version !== schema.version)
      this.append(logId, { kind: 'schema', schema });
    if (rules !== undefined && listCommands(records, 'rules').at(-1)?.version !== rules.version)
      this.append(logId, { kind: 'rules', version: rules.version });
  }

  /** One step of the application, in one partition. */
  work(): void {
    const rng = this.#rng;
    const { logs, schemas } = this.line;
    const logId = rng.below(logs.length);
    const { records } = this.log(logId);
    const step = rng.pick(['pin', 'end', 'send', 'deliver', 'deliver'] as const);
    const [running] = step === 'end' ? listRunning(records) : [];
    if (running !== undefined) this.append(logId, { kind: 'end', invocation: running.invocation });
    else if (step === 'send') {
      const number = listCommands(records, 'send').length;
      this.append(logId, { kind: 'send', to: rng.below(logs.length), number });
    } else if (step !== 'deliver' || !this.#deliver(logId)) {
      // A leader can start an invocation on a new deployment just before it logs that deployment.
      if (rng.chance(0.7)) this.announce(logId);
      const invocation = formatInvocationId(BigInt(logId), BigInt(this.#ids + 1));
      this.append(logId, { kind: 'pin', invocation, deployment: last(last(schemas).deployments) });
      this.announce(logId);
    }
  }

  deliverAll(): void {
    for (const logId of this.line.logs.keys()) while (this.#deliver(logId));
  }

  /**
   * Delivers the oldest message of an outbox, or drops it if it was delivered. Returns false if the outbox is
   * empty.
   */
  #deliver(from: number): boolean {
    const { records } = this.log(from);
    const number = (listCommands(records, 'drop').at(-1)?.number ?? -1) + 1;
    const message = listCommands(records, 'send')[number];
    if (message === undefined) return false;
    const received = listCommands(this.log(message.to).records, 'receive');
    if (received.some((one) => one.from === from && one.number === number))
      this.append(from, { kind: 'drop', number });
    else this.append(message.to, { kind: 'receive', from, number });
    return true;
  }

  append(logId: number, command: Command): void {
    this.#time.now += this.#rng.between(1, 30);
    this.#ids += 1;
    const at = this.#time.now;
    const stamp = at + (this.nodeSkews[logId] ?? 0);
    const body = encodeCommand(command, this.#release);
    this.log(logId).records.push({ id: this.#ids, at, stamp, command, body });
  }
}
