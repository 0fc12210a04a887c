import { PortError } from '../../core/errors.ts';
import { INPUT_LIMITS, toClause, tooLarge } from '../../core/limits.ts';
import { MIB } from '../../core/quantities.ts';
import { keyOf } from '../signed/names.ts';

/** The size above which a backend refuses an object without reading it. */
export interface SizeLimit {
  readonly storedBytes: number;
  /** Whether the limit follows from the size that the object's name states. */
  readonly isStated: boolean;
  /** Whether it is a JSON document. No task counts these in the budget, because most are tiny. */
  readonly isDocument: boolean;
  /** An object of that size is damaged, because no writer stores one under this name. */
  refuse(): PortError;
}

const { smallObjectBytes, mediumObjectBytes, textBytes, objectBytes } = INPUT_LIMITS;

const DOCUMENT = /\.(json|restore|inherited)$/;

/**
 * The limit on the content, by the first pattern that matches the key. The patterns include the folders, because a
 * log may have any name. A native origin has the larger limit, because it lists every restored loglet.
 */
const CONTENT_BYTES: readonly (readonly [RegExp, number])[] = [
  [/\.(open|single|stopped|set-aside)$/, smallObjectBytes],
  [/^repository\.json$/, smallObjectBytes],
  [/^clusters\/[^/]+\/(generations\/|retention\/|new-start\.json$)/, smallObjectBytes],
  [/^restate-bases\/\d+\/(retention\/|(origin|promotion(-\d+)?|withdrawn)\.json$)/, smallObjectBytes],
  [/^(clusters|restate)\/[^/]+\/(config|settings)\//, mediumObjectBytes],
  [/^restate-bases\/\d+\/unread\//, mediumObjectBytes],
  [/^restate-records\/.*\.json$/, mediumObjectBytes],
  [/\.(batch|index)$/, INPUT_LIMITS.inflatedBatchBytes],
  [DOCUMENT, textBytes],
  [/\.(chunk|records)$/, INPUT_LIMITS.inflatedRecordsBytes],
];

/** The name of a data object states its size. Its compressed form is smaller. */
const STATED_SIZE = /-(\d{10})-[0-9a-f]{64}\.entries$/;

/** Backends apply the limit, because the layers that decrypt and verify an object need all of it. */
export function findSizeLimit(name: string): SizeLimit {
  const key = keyOf(name);
  const stated = STATED_SIZE.exec(key)?.[1];
  const contentBytes = CONTENT_BYTES.find(([pattern]) => pattern.test(key))?.[1] ?? objectBytes;
  const refuse = (): PortError => {
    const message =
      stated === undefined || Number(stated) > objectBytes
        ? toClause(tooLarge(contentBytes))
        : `it is larger than the ${Number(stated)} bytes that its name states`;
    return new PortError('corrupt', { subject: `read ${key}`, message });
  };
  const storedBytes = Math.min(addOverhead(Number(stated ?? contentBytes)), objectBytes);
  return { storedBytes, isStated: stated !== undefined, isDocument: DOCUMENT.test(key), refuse };
}

/** Leaves ample room for a signature, for the header and the tags of `age`, and for data that does not deflate. */
function addOverhead(bytes: number): number {
  return bytes + Math.ceil(bytes / 1024) + MIB;
}
