import { sha256 } from '../../canonical.ts';

/** Fingerprints of the Kafka events that a cluster has received, by which they can be recognized in a topic. */

export interface Fingerprint {
  readonly offset: bigint;
  /** The timestamp of the event, which a mirror keeps. It is compared, but it says little about the order of events. */
  readonly at: number;
  /** A short hash of its key and its value. */
  readonly content: string;
}

/** Stands for a sequence of events that is too long to keep. */
export interface Run {
  readonly count: number;
  readonly sum: bigint;
  /** The lowest timestamp among them. */
  readonly since: number;
}

/** The last events of one partition of a topic. */
export interface Received {
  /** In the order of their offsets. */
  readonly last: readonly Fingerprint[];
  /** Present if a gap lies before `last`: all received events from the one before that gap on. */
  readonly run?: Run | undefined;
}

export function hashContent(key: Uint8Array, value: Uint8Array): string {
  return sha256(Buffer.concat([Buffer.from(`${key.length}:`), key, value])).slice(0, 12);
}

/** Equal for an event and its copy in a mirror. */
export function identityOf({ at, content }: Fingerprint): string {
  return `${at}:${content}`;
}

export function toRun(events: readonly Fingerprint[]): Run {
  const sum = events.reduce((total, { at, content }) => total + BigInt(at) + BigInt(`0x${content}`), 0n);
  const since = events.reduce((lowest, { at }) => Math.min(lowest, at), Infinity);
  return { count: events.length, sum, since };
}

/** A line for each partition: its number, then `OFFSET:TIME:CONTENT` for each event, then perhaps `COUNT/SUM/TIME`. */
export function formatReceived(received: ReadonlyMap<number, Received>): string {
  const lines = [...received].map(([partition, { last, run }]) => [
    partition,
    ...last.map((event) => `${event.offset}:${identityOf(event)}`),
    ...(run ? [`${run.count}/${run.sum}/${run.since}`] : []),
  ]);
  return lines.map((words) => words.join(' ')).join('\n');
}

export function parseReceived(text: string): Map<number, Received> {
  const lines = text.split('\n').filter((line) => line !== '');
  return new Map(
    lines.map((line) => {
      const last = [...line.matchAll(/ (\d+):(-?\d+):([0-9a-f]+)/g)].map(
        ([, offset = '', at, content = '']) => ({
          offset: BigInt(offset),
          at: Number(at),
          content,
        }),
      );
      const [, count, sum, since] = / (\d+)\/(-?\d+)\/(-?\d+)$/.exec(line) ?? [];
      const run =
        sum === undefined ? undefined : { count: Number(count), sum: BigInt(sum), since: Number(since) };
      return [Number.parseInt(line, 10), { last, run }];
    }),
  );
}
