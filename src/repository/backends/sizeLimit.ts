import { PortError } from '../../core/errors.ts';
import { INPUT_LIMITS, tooLarge } from '../../core/limits.ts';
import { MIB } from '../../core/quantities.ts';
import { keyOf } from '../signed/names.ts';

/** The size above which a backend refuses an object without reading it. */
export interface SizeLimit {
  readonly storedBytes: number;
  /** An object of that size is damaged, because no writer stores one under this name. */
  refuse(): PortError;
}

/** The limit on the content, by the extension of the key. A signature may follow the extension. */
const CONTENT_BYTES: ReadonlyMap<string, number> = new Map([
  ...['json', 'restore', 'inherited', 'index', 'open', 'single', 'stopped', 'set-aside'].map(
    (extension): [string, number] => [extension, INPUT_LIMITS.textBytes],
  ),
  ['batch', INPUT_LIMITS.inflatedBatchBytes],
  ['chunk', INPUT_LIMITS.inflatedRecordsBytes],
  ['records', INPUT_LIMITS.inflatedRecordsBytes],
]);

/** The name of a data object states its size. Its compressed form is smaller. */
const STATED_SIZE = /-(\d{10})-[0-9a-f]{64}\.entries$/;

/** Backends apply the limit, because the layers that decrypt and verify an object need all of it. */
export function findSizeLimit(name: string): SizeLimit {
  const key = keyOf(name);
  const stated = STATED_SIZE.exec(key)?.[1];
  const { objectBytes } = INPUT_LIMITS;
  const contentBytes = CONTENT_BYTES.get(key.slice(key.lastIndexOf('.') + 1)) ?? objectBytes;
  const refuse = (): PortError => {
    const message =
      stated === undefined || Number(stated) > objectBytes
        ? tooLarge(contentBytes, 'it').message.replace(/\.$/, '')
        : `it is larger than the ${Number(stated)} bytes that its name states`;
    return new PortError('corrupt', { subject: `read ${key}`, message });
  };
  return { storedBytes: Math.min(addOverhead(Number(stated ?? contentBytes)), objectBytes), refuse };
}

/** Leaves ample room for a signature, for the header and the tags of `age`, and for data that does not deflate. */
function addOverhead(bytes: number): number {
  return bytes + Math.ceil(bytes / 1024) + MIB;
}
