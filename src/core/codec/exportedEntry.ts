import { z } from 'zod';
import { sha256 } from '../canonical.ts';
import type { Entry } from '../chain.ts';
import type { LogletId } from '../ids.ts';
import { decodeJson } from './chain.ts';
import { toJson } from './common.ts';

/** An entry as `log read --json` shows it. */
export function describeEntry({ position, payload }: Entry): object {
  const text = decodeText(payload);
  return {
    position,
    sha256: sha256(payload),
    ...(text !== undefined && { text }),
    base64: Buffer.from(payload).toString('base64'),
  };
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Returns `undefined` if the bytes are not valid UTF-8. */
function decodeText(payload: Uint8Array): string | undefined {
  try {
    return UTF8.decode(payload);
  } catch {
    return undefined;
  }
}

/** Formats one line of the output of `log export`. */
export function exportedLine(
  entry: Entry,
  from: { readonly logletId: LogletId; readonly acknowledged: 'yes' | 'perhaps' },
): string {
  return `${toJson({ ...from, ...describeEntry(entry) })}\n`;
}

const exportedSchema = z.looseObject({ sha256: z.string(), base64: z.base64() });

/** Returns the payload of an exported line, or `undefined` if the line is invalid or was modified. */
export function exportedPayload(line: Uint8Array): Uint8Array | undefined {
  const decoded = decodeJson(exportedSchema, Buffer.from(line).toString('utf8'));
  if (!decoded.ok) return undefined;
  const payload = Buffer.from(decoded.value.base64, 'base64');
  return sha256(payload) === decoded.value.sha256 ? payload : undefined;
}
