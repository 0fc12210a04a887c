import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import type { Descriptor } from '../../../src/core/native/descriptor.ts';
import type { LogServerNode } from '../../../src/log/server/node.ts';
import type { Rng } from '../../simulation/sim/rng.ts';
import { closeRecord, describeLoglet, GENERATION, only, value } from '../contract/logServerWorld.ts';
import { type CopyState, expectedEntry, openNode } from './storeReport.ts';

/** The state that the store has acknowledged after one step of a history. */
export interface Moment {
  readonly copies: Readonly<Record<string, CopyState>>;
  /** The tail of each copy that `data.mdb` is certain to hold by itself. */
  readonly flushed: Readonly<Record<string, number>>;
}

/** The files as a crash would have left them after the step `at`. */
export interface Files {
  readonly at: number;
  readonly data: Buffer;
  readonly journal: Buffer | undefined;
  /** The step that wrote the journal's newest record, or 0 if it has none. */
  readonly journalAt: number;
}

export interface History {
  readonly moments: readonly Moment[];
  readonly files: readonly Files[];
}

/** Entries of one size occupy interchangeable places in the file, which makes confusion likely. */
const SIZES = [20, 20, 700, 3_000, 3_000, 70_000];
const STEPS = 60;
const SNAPSHOTS = 6;

/** Runs random commands on a real store. The caller must fake `setInterval`, which makes a store idle. */
export async function runHistory(dataDir: string, rng: Rng): Promise<History> {
  const run = new Run(dataDir, await openNode(dataDir, true), rng);
  const moments: Moment[] = [];
  const files: Files[] = [];
  try {
    value(await run.node.admit(GENERATION, (await run.node.status()).storeId));
    let journal: Buffer | undefined;
    let journalAt = 0;
    for (let at = 0; at < STEPS; at += 1) {
      await run.step();
      moments.push({ copies: structuredClone(run.copies), flushed: run.flushed });
      const previous = journal;
      journal = readJournal(dataDir);
      if (journal === undefined || previous === undefined) journalAt = 0;
      else if (!journal.equals(previous)) journalAt = at;
      if (rng.below(STEPS - at) < SNAPSHOTS - files.length)
        files.push({ at, data: readDataFile(dataDir), journal, journalAt });
    }
  } finally {
    await run.node.stop();
  }
  return { moments, files };
}

function readJournal(dataDir: string): Buffer | undefined {
  const path = join(dataDir, 'append.journal');
  return existsSync(path) ? readFileSync(path) : undefined;
}

/** A checkpoint or a sweep may be running, so the file is read until its meta pages stay the same. */
function readDataFile(dataDir: string): Buffer {
  for (let bytes = readFileSync(join(dataDir, 'data.mdb')); ; ) {
    const again = readFileSync(join(dataDir, 'data.mdb'));
    if (again.subarray(0, 8192).equals(bytes.subarray(0, 8192))) return bytes;
    bytes = again;
  }
}

class Run {
  readonly copies: Record<string, { -readonly [Key in keyof CopyState]: CopyState[Key] }> = {};
  flushed: Moment['flushed'] = {};
  node: LogServerNode;
  readonly #descriptors: Descriptor[] = [];
  readonly #dataDir: string;
  readonly #rng: Rng;

  constructor(dataDir: string, node: LogServerNode, rng: Rng) {
    this.#dataDir = dataDir;
    this.node = node;
    this.#rng = rng;
  }

  async step(): Promise<void> {
    const open = this.#descriptors.filter(({ logletId }) => !this.copies[logletId].sealed);
    const draw = this.#rng.below(100);
    if (open.length === 0 || draw < 10) return await this.#provision();
    const descriptor = this.#rng.pick(open);
    if (!this.copies[descriptor.logletId].activated) return await this.#activate(descriptor);
    if (draw < 80) return await this.#store(descriptor);
    if (draw < 86) return await this.#end(descriptor);
    if (draw < 92) return await this.#trim(descriptor);
    if (draw < 97) {
      vi.advanceTimersByTime(2_000);
      // This commit waits for the checkpoint of the idle store.
      value(await this.node.pledge(GENERATION));
    } else {
      await this.node.stop();
      this.node = await openNode(this.#dataDir);
    }
    this.#flush();
  }

  async #provision(): Promise<void> {
    const descriptor = await describeLoglet([this.node]);
    value(await this.node.provision(GENERATION, descriptor));
    this.#descriptors.push(descriptor);
    this.copies[descriptor.logletId] = { firstHeld: 0, localTail: 0, sealed: false, activated: false };
    this.#flush();
  }

  async #activate({ logletId }: Descriptor): Promise<void> {
    value(await this.node.activate(GENERATION, logletId, 1));
    this.copies[logletId].activated = true;
  }

  async #store({ logletId }: Descriptor): Promise<void> {
    const copy = this.copies[logletId];
    const size = this.#rng.pick(SIZES);
    const length = 1 + this.#rng.below(size === 20 ? 150 : 4);
    const entries = Array.from({ length }, (_, at) => expectedEntry(logletId, copy.localTail + at, size));
    copy.localTail += length;
    value(await this.node.store({ logletId, entries, knownCommitted: BigInt(copy.localTail) }));
  }

  async #end(descriptor: Descriptor): Promise<void> {
    const { logletId } = descriptor;
    const close = closeRecord(BigInt(this.copies[logletId].localTail), descriptor);
    if (this.#rng.below(2) === 0) value(only(await this.node.seal(GENERATION, [logletId])));
    else value(await this.node.close(GENERATION, logletId, close));
    this.copies[logletId].sealed = true;
    this.#flush();
  }

  async #trim({ logId, logletId }: Descriptor): Promise<void> {
    const copy = this.copies[logletId];
    if (copy.firstHeld === copy.localTail) return;
    copy.firstHeld += 1 + this.#rng.below(copy.localTail - copy.firstHeld);
    value(await this.node.trim(GENERATION, logId, BigInt(copy.firstHeld)));
    this.#flush();
  }

  #flush(): void {
    this.flushed = Object.fromEntries(Object.entries(this.copies).map(([id, copy]) => [id, copy.localTail]));
  }
}
