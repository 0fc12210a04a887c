import type { Span } from '../../../core/archive.ts';
import { padded } from '../../native/snapshots/format.ts';

/** Consecutive records of one log, with the lowest and the highest of their creation times in nanoseconds. */
export interface TimedSpan extends Span {
  readonly oldest: bigint;
  readonly newest: bigint;
}

export interface ChunkRef extends TimedSpan {
  readonly key: string;
}

export interface BatchRef {
  readonly key: string;
  /** The number of the newest checkpoint that the writer knew. */
  readonly checkpoint: number;
  readonly writer: string;
  readonly sequence: number;
}

const NUMBER_DIGITS = 10;
const WIDE_DIGITS = 19;

/** The archive is not under `restate/`, which is listed in full to find the clusters of a repository. */
export function clusterPrefix(fingerprint: bigint): string {
  return `restate-records/${fingerprint}/`;
}

export function historiesPrefix(fingerprint: bigint): string {
  return `${clusterPrefix(fingerprint)}histories/`;
}

/** Parses the key of a history's start, of a checkpoint or of a floor. */
export function parseNumberedKey(key: string): number | undefined {
  const digits = /\/(\d{10})\.json$/.exec(key)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Returns the number of the history that a batch, a checkpoint, a floor or a chunk belongs to. */
export function parseHistoryNumber(key: string): number | undefined {
  const digits = /^restate-records\/\d+\/(\d{10})\//.exec(key)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

export function parseChunkKey(key: string): ChunkRef | undefined {
  const match = /\/(\d{19})-(\d{19})-(\d{19})-(\d{19})\.records$/.exec(key);
  const [from = 0n, to = 0n, oldest = 0n, newest = 0n] = match?.slice(1).map(BigInt) ?? [];
  return from < to ? { key, from, to, oldest, newest } : undefined;
}

export function parseBatchKey(key: string): BatchRef | undefined {
  const [, checkpoint, writer, sequence] =
    /\/batches\/(\d{10})\/([0-9A-Za-z]+)-(\d{10})\.records$/.exec(key) ?? [];
  if (writer === undefined) return undefined;
  return { key, checkpoint: Number(checkpoint), writer, sequence: Number(sequence) };
}

/** The keys of one history. `docs/internals/formats.md` specifies them. */
export class HistoryKeys {
  readonly fingerprint: bigint;
  readonly number: number;
  readonly prefix: string;
  readonly checkpoints: string;
  readonly floors: string;
  readonly batches: string;

  constructor(fingerprint: bigint, number: number) {
    this.fingerprint = fingerprint;
    this.number = number;
    this.prefix = `${clusterPrefix(fingerprint)}${padded(number, NUMBER_DIGITS)}/`;
    this.checkpoints = `${this.prefix}checkpoints/`;
    this.floors = `${this.prefix}floors/`;
    this.batches = `${this.prefix}batches/`;
  }

  /** Checkpoint 0 is the start of the history. It is stored apart, so that listing the histories is cheap. */
  checkpoint(number: number): string {
    return number === 0
      ? `${historiesPrefix(this.fingerprint)}${padded(this.number, NUMBER_DIGITS)}.json`
      : `${this.checkpoints}${padded(number, NUMBER_DIGITS)}.json`;
  }

  floor(number: number): string {
    return `${this.floors}${padded(number, NUMBER_DIGITS)}.json`;
  }

  batchesAfter(checkpoint: number): string {
    return `${this.batches}${padded(checkpoint, NUMBER_DIGITS)}/`;
  }

  batch({ checkpoint, writer, sequence }: Omit<BatchRef, 'key'>): string {
    return `${this.batchesAfter(checkpoint)}${writer}-${padded(sequence, NUMBER_DIGITS)}.records`;
  }

  chunks(logId: number): string {
    return `${this.prefix}logs/${logId}/`;
  }

  /** The beginning of the key of any chunk that starts at this LSN. */
  chunksFrom(logId: number, from: bigint): string {
    return `${this.chunks(logId)}${padded(from, WIDE_DIGITS)}-`;
  }

  chunk(logId: number, { from, to, oldest, newest }: TimedSpan): string {
    const name = [from, to, oldest, newest].map((value) => padded(value, WIDE_DIGITS)).join('-');
    return `${this.chunks(logId)}${name}.records`;
  }
}
