import { readdir, readFile, readlink, stat } from 'node:fs/promises';
import { join } from 'node:path';

export const KIB = 1_024;

export interface Reading {
  readonly name: string;
  readonly value: number;
  /** The rise that does not count as growth. Without it, the resource is only reported. */
  readonly slack?: number;
}

export interface Trend {
  readonly name: string;
  /** The median of each half of the samples. */
  readonly before: number;
  readonly after: number;
  readonly isGrowing: boolean;
}

/**
 * Compares the medians of the two halves of the samples. Pruning, compaction and outages cause peaks and dips,
 * which move a median little.
 */
export function findTrends(samples: readonly (readonly Reading[])[]): Trend[] {
  const middle = Math.floor(samples.length / 2);
  const findMedian = (part: typeof samples, name: string): number =>
    part.map((readings) => readings.find((one) => one.name === name)?.value ?? 0).sort((a, b) => a - b)[
      Math.floor(part.length / 2)
    ];
  const slacks = new Map(samples.flat().map(({ name, slack = Infinity }) => [name, slack]));
  return [...slacks].map(([name, slack]) => {
    const [before, after] = [samples.slice(0, middle), samples.slice(middle)].map((part) =>
      findMedian(part, name),
    );
    return { name, before, after, isGrowing: after - before > slack };
  });
}

/** Files that are deleted meanwhile count as empty. */
export async function measureDirectory(dir: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(dir, { withFileTypes: true }).catch(() => [])) {
    const path = join(dir, entry.name);
    if (entry.isDirectory()) bytes += await measureDirectory(path);
    else bytes += 512 * ((await stat(path).catch(() => undefined))?.blocks ?? 0);
  }
  return bytes;
}

/** Counts a process's connections to these local ports, and its other open files. */
export async function countOpenFiles(pid: number, ports: readonly number[]) {
  const names = await readdir(`/proc/${pid}/fd`);
  const files = await Promise.all(names.map((name) => readlink(`/proc/${pid}/fd/${name}`).catch(() => '')));
  const sockets = (await readFile(`/proc/${pid}/net/tcp`, 'utf8')).split('\n').flatMap((line) => {
    const { 2: remote = '', 9: inode } = line.trim().split(/\s+/);
    return ports.includes(Number.parseInt(remote.split(':')[1], 16)) ? `socket:[${inode}]` : [];
  });
  const pooled = files.filter((file) => sockets.includes(file)).length;
  return { pooled, others: files.length - pooled };
}
