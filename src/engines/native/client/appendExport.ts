import { decodeExportedLine } from '../../../core/codec/exportedEntry.ts';
import { DrError } from '../../../core/errors.ts';
import { INPUT_LIMITS, LIMITS } from '../../../core/limits.ts';
import type { VirtualLog } from '../../../log/client/virtualLog.ts';
import { collectGarbage } from '../../../system/ownProcess.ts';
import { orInterrupted } from '../../../system/retry.ts';
import type { Spool } from '../../../system/spool.ts';
import {
  type AppendedLines,
  appendAll,
  describeOversized,
  type LineGroups,
  scanLines,
  untilInterrupted,
  withoutByteOrderMark,
} from './appendLines.ts';

/**
 * Appends the entries in the output of `log export`. The whole input is checked first, because an operator
 * who corrects a line runs the command again, and that would append the earlier entries twice.
 */
export async function appendExport(
  log: VirtualLog,
  chunks: AsyncIterable<Uint8Array>,
  { spool, signal }: { readonly spool: Spool; readonly signal: AbortSignal },
): Promise<AppendedLines> {
  try {
    await orInterrupted({ signal }, checkExport(copyTo(spool, chunks)));
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new DrError('E_INTERRUPTED', {
      message: 'Interrupted while the input was being checked. Nothing was appended.',
      hint: 'Run the command again with the whole input.',
      context: { lines: 0 },
    });
  }
  return await appendAll(log, decodeEntries(untilInterrupted(splitExport(spool.read()), signal)));
}

async function* copyTo(spool: Spool, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    await spool.write(chunk);
    yield chunk;
  }
}

async function checkExport(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _ of decodeEntries(splitExport(chunks)));
}

function splitExport(chunks: AsyncIterable<Uint8Array>): LineGroups {
  return scanLines(withoutByteOrderMark(chunks), {
    longest: INPUT_LIMITS.exportedLineBytes,
    refuse: invalidExport,
    isReused: true,
  });
}

/** The text of a line can take twice its bytes, so two longer lines must not be in memory together. */
const LONG_LINE_BYTES = INPUT_LIMITS.exportedLineBytes / 2;

async function* decodeEntries(groups: LineGroups): LineGroups {
  let number = 0;
  const decode = (line: Uint8Array): Uint8Array[] => {
    number += 1;
    const decoded = decodeExportedLine(line);
    if (line.length > LONG_LINE_BYTES) collectGarbage();
    if (decoded.kind === 'blank') return [];
    if (decoded.kind === 'invalid') throw invalidExport(`Line ${number} ${decoded.problem}`, decoded.hint);
    if (decoded.payload.length > LIMITS.entryBytes)
      throw invalidExport(describeOversized(number, decoded.payload));
    return [decoded.payload];
  };
  for await (const lines of groups) yield lines.flatMap(decode);
}

function invalidExport(problem: string, hint = 'Correct or delete that line.'): DrError {
  return new DrError('E_USAGE', {
    message: `${problem} Nothing was appended.`,
    hint: `${hint} Then run the command again with the whole input.`,
  });
}
