import { z } from 'zod';
import { sha256 } from '../../../core/canonical.ts';
import { decodeJson } from '../../../core/codec/chain.ts';
import { type Frozen, positionSchema } from '../../../core/codec/common.ts';
import { ascending, grouped } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { numberedLines } from '../../../core/text.ts';
import type { VirtualLog } from '../../../log/client/virtualLog.ts';

export type AckedVerdict = Omit<Frozen<z.infer<typeof ackedResultSchema>>, 'ok'>;
export type LostEntry = AckedVerdict['lost'][number];

interface AckedPosition {
  readonly position: Position;
  readonly sha256: string;
}

/**
 * Reads back every acknowledged position of one log and compares its digest. An unreachable server does not
 * count as a loss. In that case this throws, and makes no claim about the unread positions.
 */
export async function verifyAcked(
  log: VirtualLog,
  logId: LogId,
  entries: readonly AckedEntry[],
): Promise<AckedVerdict> {
  const acked = entries
    .map((entry) => ({ position: BigInt(entry.position), sha256: entry.sha256 }))
    .sort((a, b) => ascending(a.position, b.position));
  const lost: LostEntry[] = [];
  let trimmed = 0;
  let next = 0;
  const lose = ({ position, sha256: expected }: AckedPosition, problem: Problem) =>
    lost.push({ logId, position, expected, ...problem });
  /** Compares entries from `next` on until a position cannot be read. */
  const compareRun = async (): Promise<void> => {
    const span = { from: acked[next]?.position ?? 0n, to: (acked.at(-1)?.position ?? 0n) + 1n };
    for await (const entries of log.readWhole(span))
      for (const entry of entries)
        for (let one = acked[next]; one?.position === entry.position; one = acked[next]) {
          const found = sha256(entry.payload);
          if (found !== one.sha256)
            lose(one, { problem: 'different', detail: `It holds an entry with SHA-256 ${found}.` });
          next += 1;
        }
  };
  while (next < acked.length) {
    const stop = await compareRun().then(() => BEHIND, toStop);
    const missing = acked.slice(next, stop === BEHIND ? acked.length : next + 1);
    if (stop === 'trimmed') trimmed += missing.length;
    else for (const one of missing) lose(one, stop);
    next += missing.length;
  }
  return { checked: acked.length, trimmed, lost };
}

type Problem = Pick<LostEntry, 'problem' | 'detail'>;

/** The position is beyond the end of the log, and so is every later one. */
const BEHIND: Problem = { problem: 'missing', detail: 'The log ends before this position.' };

function toStop(error: unknown): 'trimmed' | Problem {
  if (!(error instanceof DrError)) throw error;
  switch (error.code) {
    case 'E_TRIMMED':
      return 'trimmed';
    case 'E_POSITIONS_LOST':
      return { problem: 'missing', detail: error.message };
    case 'E_CORRUPT':
    case 'E_BAD_DATA':
      return { problem: 'unreadable', detail: error.message };
    default:
      throw error;
  }
}

/** One line of `acked.jsonl`: an append that was acknowledged to the load generator. */
const ackedEntrySchema = z.object({
  position: z.string().regex(/^\d{1,19}$/),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  /** Absent if the only log is log 1. */
  log: z.string().exactOptional(),
  /** When it was acknowledged, in milliseconds. */
  at: z.number().exactOptional(),
});
export type AckedEntry = z.infer<typeof ackedEntrySchema>;

/**
 * Parses an `acked.jsonl` and groups its lines by log. A truncated last line is ignored: the load generator
 * was killed while writing it, so that append was never reported as acknowledged. Any other damaged line is
 * an error, because skipping it would make the check worthless.
 */
export function parseAcked(text: string, file: string): Map<string, AckedEntry[]> {
  const entries: AckedEntry[] = [];
  for (const { line: raw, number, isTerminated } of numberedLines(text)) {
    const line = raw.trim();
    if (line === '') continue;
    const decoded = decodeJson(ackedEntrySchema, line);
    if (decoded.ok) {
      entries.push(decoded.value);
      continue;
    }
    const isTruncated = number > 1 && !isTerminated && !line.endsWith('}');
    if (isTruncated) break;
    throw new DrError('E_USAGE', {
      message: `Line ${number} of ${file} is not {"position", "sha256"}. ${decoded.problem} Nothing was checked.`,
      hint: 'Pass the file that `vlog-dr sandbox load` wrote.',
      context: { file, line: number },
    });
  }
  return grouped(entries, ({ log }) => log ?? '1');
}

export const ackedResultSchema = z.object({
  ok: z.boolean(),
  checked: z.number(),
  /** The number of positions below the trim point, which were deleted deliberately. */
  trimmed: z.number(),
  lost: z.array(
    z.object({
      logId: z.string(),
      position: positionSchema,
      /** The SHA-256 of the acknowledged payload. */
      expected: z.string(),
      problem: z.enum(['missing', 'different', 'unreadable']),
      detail: z.string(),
    }),
  ),
});
