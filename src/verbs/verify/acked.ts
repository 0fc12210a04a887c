import { z } from 'zod';
import { sha256 } from '../../core/canonical.ts';
import { decodeJson } from '../../core/codec/chain.ts';
import type { Frozen } from '../../core/codec/common.ts';
import { ascending, grouped } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId, Position } from '../../core/ids.ts';
import type { VirtualLog } from '../../log/client/virtualLog.ts';
import type { ackedResultSchema } from './result.ts';

export type AckedVerdict = Omit<Frozen<z.infer<typeof ackedResultSchema>>, 'ok'>;
export type LostEntry = AckedVerdict['lost'][number];

interface Acked {
  readonly position: Position;
  readonly sha256: string;
}

/**
 * Reads back every acknowledged position of one log and compares its digest. An unreachable server does not count as a
 * loss. In that case this throws, and makes no claim about the unread positions.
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
  while (next < acked.length) {
    const range = { log, logId, acked, next };
    const { matched, stop } = await compareRun(range, lost);
    next = matched;
    const missing = acked.slice(next, stop === BEHIND ? acked.length : next + 1);
    if (stop === 'trimmed') trimmed += missing.length;
    else for (const one of missing) lost.push(lostEntry(logId, one, stop));
    next += missing.length;
  }
  return { checked: acked.length, trimmed, lost };
}

type Problem = Pick<LostEntry, 'problem' | 'detail'>;
type Stop = 'trimmed' | Problem;

/** The position is beyond the end of the log, and so is every later one. */
const BEHIND: Problem = { problem: 'missing', detail: 'The log ends before this position.' };

function lostEntry(logId: LogId, { position, sha256: expected }: Acked, problem: Problem): LostEntry {
  return { logId, position, expected, ...problem };
}

/** Compares entries from `next` on until a position cannot be read. Returns how far it got and why it stopped. */
async function compareRun(
  run: { log: VirtualLog; logId: LogId; acked: readonly Acked[]; next: number },
  lost: LostEntry[],
): Promise<{ matched: number; stop: Stop }> {
  let { next } = run;
  const first = run.acked[next]?.position ?? 0n;
  const last = run.acked.at(-1)?.position ?? 0n;
  try {
    for await (const entry of run.log.readWhole({ from: first, to: last + 1n })) {
      for (let one = run.acked[next]; one?.position === entry.position; one = run.acked[next]) {
        const found = sha256(entry.payload);
        const detail = `It holds an entry with SHA-256 ${found}.`;
        if (found !== one.sha256) lost.push(lostEntry(run.logId, one, { problem: 'different', detail }));
        next += 1;
      }
    }
    return { matched: next, stop: BEHIND };
  } catch (error) {
    return { matched: next, stop: toStop(error) };
  }
}

function toStop(error: unknown): Stop {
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
 * Parses an `acked.jsonl` and groups its lines by log. A truncated last line is ignored: the load generator was killed
 * while writing it, so that append was never reported as acknowledged. Any other damaged line is an error, because
 * skipping it would make the check worthless.
 */
export function parseAcked(text: string, file: string): Map<string, AckedEntry[]> {
  const lines = text.split('\n').map((line) => line.trim());
  const entries = lines.flatMap((line, index) => {
    if (line === '') return [];
    const decoded = decodeJson(ackedEntrySchema, line);
    if (decoded.ok) return [decoded.value];
    const isTruncated = index > 0 && index === lines.length - 1 && !line.endsWith('}');
    if (isTruncated) return [];
    throw new DrError('E_USAGE', {
      message: `Line ${index + 1} of ${file} is not {"position", "sha256"}. Nothing was checked.`,
      hint: 'Pass the file that `vlog-dr sandbox load` wrote.',
      context: { file, line: index + 1 },
    });
  });
  return grouped(entries, ({ log }) => log ?? '1');
}
