import { z } from 'zod';
import { sha256 } from '../canonical.ts';
import type { LogletId } from '../ids.ts';
import type { Entry } from '../native/chain.ts';
import { decodeJson } from './chain.ts';
import { toBuffer, toJson } from './common.ts';

export type ShownEntry = Pick<Entry, 'position' | 'payload'>;

/** An entry as `log read --json` shows it. */
export function describeEntry({ position, payload }: ShownEntry): object {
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

/** A multiple of three, so that the base64 of a slice needs no padding. */
const SLICE_BYTES = 48 * 1024;

/**
 * Yields the text that `format` makes of an entry's description. A large entry comes in pieces, because its JSON can
 * be seven times as long as its payload. `format` must add no empty string of its own.
 */
export function* formatEntry(entry: ShownEntry, format: (described: object) => string): Iterable<string> {
  const { position, payload } = entry;
  if (payload.length <= SLICE_BYTES) return yield format(describeEntry(entry));
  const isText = isUtf8(payload);
  const outline = format({ position, sha256: sha256(payload), ...(isText && { text: '' }), base64: '' });
  const parts = outline.split('""');
  yield `${parts[0]}"`;
  if (isText) {
    const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
    for (const slice of sliceUp(payload))
      yield JSON.stringify(decoder.decode(slice, { stream: true })).slice(1, -1);
    yield `"${parts[1]}"`;
  }
  for (const slice of sliceUp(payload)) yield slice.toString('base64');
  yield `"${parts.at(-1)}`;
}

/** Never holds the whole text. */
function isUtf8(bytes: Uint8Array): boolean {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  try {
    for (const slice of sliceUp(bytes)) decoder.decode(slice, { stream: true });
    decoder.decode();
    return true;
  } catch {
    return false;
  }
}

function* sliceUp(payload: Uint8Array): Iterable<Buffer> {
  for (let at = 0; at < payload.length; at += SLICE_BYTES)
    yield toBuffer(payload.subarray(at, at + SLICE_BYTES));
}

/** Yields the pieces of one line of the output of `log export`. */
export function exportedLine(
  entry: Entry,
  from: { readonly logletId: LogletId; readonly acknowledged: 'yes' | 'perhaps' },
): Iterable<string> {
  return formatEntry(entry, (described) => `${toJson({ ...from, ...described })}\n`);
}

type ExportedLine =
  | { readonly kind: 'entry'; readonly payload: Uint8Array }
  | { readonly kind: 'blank' }
  /** `problem` continues a sentence that begins with the number of the line. */
  | { readonly kind: 'invalid'; readonly problem: string; readonly hint?: string | undefined };

/** The other fields only record where the entry came from. `jq` writes an absent field as `null`. */
const exportedSchema = z.looseObject({
  sha256: z.string().nullish(),
  text: z.string().nullish(),
  base64: z.base64().nullish(),
});

const SAVE_AS_UTF8 = 'Save the file as UTF-8.';
const HOW_TO_EDIT =
  'To append an edited `text`, delete `sha256` and `base64` from that line. ' +
  'To append an edited `base64`, delete `sha256` and `text`.';

/**
 * Decodes one line of an export that may have been edited. The fields that describe the payload must agree.
 * If one of them took precedence, it would hide either a deliberate edit or damage by an editor.
 */
export function decodeExportedLine(line: Uint8Array): ExportedLine {
  if (line[0] === 0 || line[1] === 0) return invalid('appears to be UTF-16.', SAVE_AS_UTF8);
  // `trim` also removes a byte-order mark, which begins a later line if two files were joined.
  const json = decodeText(line)?.trim();
  if (json === undefined) return invalid('is not valid UTF-8.', SAVE_AS_UTF8);
  if (json === '') return { kind: 'blank' };
  const decoded = decodeJson(exportedSchema, json);
  if (!decoded.ok)
    return invalid(
      `is not in the format of \`log export\`, which has one JSON object on each line. ${decoded.problem}`,
    );
  const { text, base64, sha256: digest } = decoded.value;
  if (typeof text === 'string' && /\p{Surrogate}/u.test(text))
    return invalid('has a `text` that is not valid Unicode.');
  const fromText = typeof text === 'string' ? Buffer.from(text) : undefined;
  const payload = typeof base64 === 'string' ? Buffer.from(base64, 'base64') : fromText;
  if (payload === undefined) return invalid('has neither `text` nor `base64`.');
  if (fromText?.equals(payload) === false)
    return invalid('was changed: its `text` and its `base64` differ.', HOW_TO_EDIT);
  if (typeof digest === 'string' && digest !== sha256(payload))
    return invalid('was changed: its `sha256` does not match the entry.', HOW_TO_EDIT);
  return { kind: 'entry', payload };
}

function invalid(problem: string, hint?: string): ExportedLine {
  return { kind: 'invalid', problem, hint };
}
