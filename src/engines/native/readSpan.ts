import type { Span } from '../../core/archive.ts';
import type { Entry } from '../../core/chain.ts';
import type { Reply } from '../../log/askAll.ts';
import type { Loglet } from '../../log/loglets/loglet.ts';

/** A span whose first entry no server returns. */
export interface Unread extends Span {
  readonly replies: readonly Reply<unknown>[];
}

/**
 * Yields the entries of a span that the caller knows to be determined, in chunks, and prefetches the next
 * chunk. It stops at the first entry that cannot be read, and returns the rest of the span as unread.
 */
export async function* readSpan(
  loglet: Loglet,
  { from, to }: Span,
): AsyncGenerator<readonly Entry[], Unread | undefined> {
  const ask = (position: bigint) => {
    const asked = loglet.read({ from: position, to, determined: true });
    // The error is thrown where the read is awaited. Until then it must not count as an unhandled rejection.
    asked.catch(() => {});
    return asked;
  };
  let next = from;
  let asked = next < to ? ask(next) : undefined;
  while (asked !== undefined) {
    const found = await asked;
    if (found.read === 'none') return { from: next, to, replies: found.replies };
    next += BigInt(found.entries.length);
    asked = next < to ? ask(next) : undefined;
    yield found.entries;
  }
  return undefined;
}
