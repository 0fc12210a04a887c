/** The keys between two bounds. Both are exclusive, and neither needs to be the key of an object. */
export interface KeyRange {
  readonly after?: string | undefined;
  readonly before?: string | undefined;
}

export interface ListOptions extends KeyRange {
  /**
   * Receives the sizes of the listed objects, without further requests. An object has several possible `sizes` if it
   * may be encrypted, and is reported once for each stored version. A signature counts towards the size, but
   * objects with a digest in their key have none.
   */
  readonly onSize?: ((key: string, sizes: readonly number[]) => void) | undefined;
}

export function isInRange(key: string, { after, before }: KeyRange = {}): boolean {
  return (after === undefined || key > after) && (before === undefined || key < before);
}

/** Whether an ascending listing can stop at this key. */
export function isBeyond(key: string, { before }: KeyRange = {}): boolean {
  return before !== undefined && key >= before;
}

export const FIRST_PAGE_SIZE = 100;
const FIRST_PAGE_SIZES = [FIRST_PAGE_SIZE, 400];

/**
 * S3 cannot end a listing at a key, so a listing with an end begins with small pages. `undefined` stands for the
 * service's largest page.
 */
export function choosePageSize(page: number, { before }: KeyRange = {}): number | undefined {
  return before === undefined ? undefined : FIRST_PAGE_SIZES[page];
}

/** A bound that sorts after every key with this prefix. */
export function endOfPrefix(prefix: string): string {
  return `${prefix}~`;
}

/** Keys that a listing has skipped. */
export interface UnlistedKeys extends KeyRange {
  readonly prefix: string;
  readonly after: string;
}
