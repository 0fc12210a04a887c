import { z } from 'zod';

/**
 * Batches of calls, which the LogServer and the MetaStore server both accept. `POST /v1/batch/<call>` carries
 * many calls of one kind. The response has one JSON line for each, in the same order, with the status and the
 * body that the call would have received alone. A batch is not atomic: each call succeeds or fails by itself.
 */
export const CALLS_PER_BATCH = 500;

/** The calls are validated separately, so that one invalid call does not reject the others. */
export const batchRequestSchema = z.strictObject({ calls: z.array(z.unknown()).min(1).max(CALLS_PER_BATCH) });

export const batchLineSchema = z.strictObject({ status: z.number().int(), body: z.unknown() });

/** The status of one call, and its response as JSON text. */
export interface BatchLine {
  readonly status: number;
  readonly body: Buffer;
}

export function encodeBatchLine(status: number, json: string): string {
  return `{"status":${status},"body":${json}}\n`;
}

const LINE_START = /^\{"status":(\d{3}),"body":$/;
const LINE_START_BYTES = '{"status":200,"body":'.length;

/**
 * Splits a response without parsing the bodies, which each caller decodes as it would an ordinary response.
 * Returns `undefined` if a line is malformed or truncated.
 */
export function decodeBatchLines(response: Buffer): BatchLine[] | undefined {
  const lines: BatchLine[] = [];
  for (let from = 0; from < response.length; ) {
    const end = response.indexOf('}\n', from);
    const [, status] = LINE_START.exec(response.toString('latin1', from, from + LINE_START_BYTES)) ?? [];
    if (end < 0 || status === undefined) return undefined;
    lines.push({ status: Number(status), body: response.subarray(from + LINE_START_BYTES, end) });
    from = end + '}\n'.length;
  }
  return lines;
}
