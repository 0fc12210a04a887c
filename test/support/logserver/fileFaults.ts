import type { Rng } from '../../simulation/sim/rng.ts';

const SECTOR = 512;
const PAGE = 4096;

/** A file after a fault. `bytes` is `undefined` if the file is gone. */
export interface Fault {
  readonly name: string;
  readonly bytes: Buffer | undefined;
}

/** Damages a journal, mostly near its newest record, because only that part is needed. */
export function damageJournal(journal: Buffer, rng: Rng): Fault {
  let end = 1;
  while (journal.readUIntBE(end * SECTOR + 10, 6) > 0) end += 1;
  const sector = Math.max(0, end + 1 - rng.below(rng.pick([3, 10, end + 2])));
  const at = sector * SECTOR;
  const bytes = Buffer.from(journal);
  const kind = rng.pick(['removed', 'truncated', 'zeroed', 'overwritten', 'one bit', 'two bits']);
  const name = `journal ${kind} at sector ${sector} of ${end}`;
  if (kind === 'removed') return { name, bytes: undefined };
  if (kind === 'truncated') return { name, bytes: bytes.subarray(0, at + rng.below(SECTOR)) };
  if (kind === 'zeroed') bytes.fill(0, at, at + rng.pick([SECTOR, PAGE]));
  if (kind === 'overwritten') bytes.fill('garbage', at + rng.below(SECTOR - 8), at + SECTOR);
  if (kind.includes('bit')) flip(bytes, at + rng.below(rng.pick([20, SECTOR])), rng);
  if (kind === 'two bits') flip(bytes, at + rng.below(SECTOR), rng);
  return { name, bytes };
}

/** Damages an LMDB file. `other` is the same file at another time, from which a stale page can come. */
export function damageDataFile(data: Buffer, other: Buffer, rng: Rng): Fault {
  const pages = 1 + Math.max(...[0, PAGE].map((meta) => Number(data.readBigUInt64LE(meta + 144))));
  const page = rng.below(pages);
  const at = page * PAGE;
  const bytes = Buffer.from(data);
  const kind = rng.pick(['key', 'key', 'pointer', 'pointer', 'bit', 'zeroed', 'stale', 'mixed', 'truncated']);
  const name = `data file: ${kind}, page ${page} of ${pages}`;
  if (kind === 'truncated') return { name, bytes: bytes.subarray(0, at) };
  if (kind === 'zeroed') bytes.fill(0, at, at + PAGE);
  if (kind === 'bit') flip(bytes, at + rng.below(PAGE), rng);
  if (kind === 'stale' && at < other.length) other.copy(bytes, at, at, at + PAGE);
  if (kind === 'mixed' && at < other.length) other.copy(bytes, at, at);
  if (kind === 'key' || kind === 'pointer') {
    // The low bits of a position, or of the number of the page that holds a large entry.
    const keys = findEntryKeys(bytes.subarray(0, pages * PAGE), kind === 'pointer');
    for (let count = 0; count < 3 && keys.length > 0; count += 1)
      bytes[rng.pick(keys) + (kind === 'key' ? 15 : 16)] ^= 1 << rng.below(3);
  }
  return { name, bytes };
}

/**
 * A node's flags and key length precede its key, whose first bytes are zero. A block of checksums has the same
 * kind of key, and repeats it. Blocks are left out: an entry whose block is damaged too cannot be verified.
 */
function findEntryKeys(bytes: Buffer, isLarge: boolean): number[] {
  const pattern = Buffer.from([Number(isLarge), 0, 16, 0, 0, 0, 0, 0, 0, 0, 0]);
  const keys = [];
  for (let at = bytes.indexOf(pattern); at >= 0; at = bytes.indexOf(pattern, at + 1)) keys.push(at + 4);
  return keys.filter((at) => !bytes.subarray(at, at + 16).equals(bytes.subarray(at + 16, at + 32)));
}

function flip(bytes: Buffer, at: number, rng: Rng): void {
  bytes[at] ^= 1 << rng.below(8);
}
