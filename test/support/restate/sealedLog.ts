import type { RecordEvidence } from '../../../src/core/restate/logs/records.ts';

/**
 * A model of one Restate log, as far as its ends are concerned. A leader appends one batch at a time and repeats it
 * until it is acknowledged. A seal may keep all, some or none of the batch in flight, and the log-servers hold it
 * in any case. The scheduler names the LSN of the first copy of each call.
 */

type Written = Omit<RecordEvidence, 'offset'>;

export interface ModelLoglet {
  readonly base: bigint;
  /** The number of records before the end that the seal chose. */
  length: number;
  readonly stored: Written[];
}

export interface ModelOptions {
  /** The partition enables vqueues in this step. */
  readonly vqueuesFrom: number;
  /** The first LSN, which is above 1 in a restored cluster. */
  readonly start: bigint;
}

class ModelLog {
  readonly loglets: ModelLoglet[];
  hasVqueues = false;
  #epoch = 0n;
  #sequenceNumber = 0n;
  #calls = 0;
  /** The number with which the scheduler will name each call that the partition has admitted. */
  readonly #admitted = new Map<string, bigint>();
  readonly #unscheduled: string[] = [];
  readonly #roll: (sides: number) => number;

  constructor(start: bigint, roll: (sides: number) => number) {
    this.loglets = [{ base: start, length: 0, stored: [] }];
    this.#roll = roll;
  }

  get #open(): ModelLoglet {
    return this.loglets.at(-1);
  }

  #propose(rest: Partial<Written> = {}): Written {
    return {
      proposal: { epoch: this.#epoch, sequenceNumber: this.#sequenceNumber++ },
      schedules: [],
      ...rest,
    };
  }

  drawBatch(): Written[] {
    return Array.from({ length: 1 + this.#roll(3) }, () => {
      const kind = this.#roll(6);
      if (kind === 0) return this.#propose({ submits: `call ${this.#calls++}` });
      if (kind === 1) return { schedules: [], submits: `call ${this.#calls++}` };
      // A caller or another partition sends an earlier call again.
      if (kind === 2 && this.#calls > 0) return { schedules: [], submits: `call ${this.#roll(this.#calls)}` };
      const calls = kind === 3 || !this.hasVqueues ? [] : this.#unscheduled.splice(0, 2);
      return this.#propose({ schedules: calls.map((call) => ({ call, lsn: this.#admitted.get(call) })) });
    });
  }

  /** Stores a batch in the open loglet, and lets the partition apply its first `kept` records. */
  store(batch: readonly Written[], kept = batch.length): void {
    const loglet = this.#open;
    loglet.stored.push(...batch);
    for (const { submits } of batch.slice(0, kept)) {
      const lsn = loglet.base + BigInt(loglet.length++);
      if (submits === undefined || this.#admitted.has(submits)) continue;
      this.#admitted.set(submits, lsn);
      this.#unscheduled.push(submits);
    }
  }

  seal(inFlight: readonly Written[] = []): void {
    // The batch may not have reached any log-server.
    if (this.#roll(4) > 0) this.store(inFlight, this.#roll(inFlight.length + 1));
    const { base, length } = this.#open;
    this.loglets.push({ base: base + BigInt(length), length: 0, stored: [] });
  }

  elect(): void {
    this.#epoch += 1n;
    this.#sequenceNumber = 0n;
    this.store([this.#propose()]);
  }

  /** The migration gives the waiting calls the numbers of their inbox. */
  enableVqueues(): void {
    this.store([this.#propose({ changesFeatures: true })]);
    for (const [number, call] of this.#unscheduled.entries()) this.#admitted.set(call, BigInt(number));
    this.hasVqueues = true;
  }
}

export function writeLog(dice: readonly number[], { vqueuesFrom, start }: ModelOptions): ModelLoglet[] {
  let thrown = 0;
  const roll = (sides: number): number => dice[thrown++ % dice.length] % sides;
  const log = new ModelLog(start, roll);
  log.elect();
  for (let step = 0; thrown < dice.length; step += 1) {
    if (step === vqueuesFrom) log.enableVqueues();
    const event = roll(24);
    const batch = event === 0 ? [] : log.drawBatch();
    // The leader repeats a batch whose acknowledgement was lost.
    if (event === 3 || event === 4) log.store(batch);
    if (event <= 3) log.seal(batch);
    // A second seal overtakes the repeated batch.
    if (event === 1) log.seal(batch);
    if (event === 2) log.elect();
    else log.store(batch);
  }
  return log.loglets;
}
