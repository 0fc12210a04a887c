import { UnexpectedReply } from '../core/errors.ts';

/** The position of one page within a listing. */
export interface PageEnd {
  /** The token for the next page. An empty token means the same as none. */
  readonly next: string | undefined;
  /** Whether more pages follow, if the service states that apart from the token. */
  readonly isTruncated?: boolean | undefined;
  /** Identifies the last item, unless the page is empty. */
  readonly last: string | undefined;
}

/** An object store may return many empty pages while it skips deleted objects. */
const MOST_EMPTY_PAGES = 10_000;
/** Short listings still finish after an interrupt, because a follower needs them for its last writes. */
const PAGES_AFTER_INTERRUPT = 10;

/** Requests one page after another. Pass the result to `checkPages`, which ensures that it ends. */
export async function* followTokens<Page extends PageEnd>(
  read: (token: string | undefined, index: number) => Promise<Page>,
): AsyncIterable<Page> {
  let token: string | undefined;
  for (let index = 0; index === 0 || token; index += 1) {
    const page = await read(token, index);
    yield page;
    token = page.next;
  }
}

/**
 * Yields the pages of a listing, and returns only if the listing is complete. It throws `unavailable` if the
 * listing cannot be continued or makes no progress, and the signal's reason after an interrupt.
 */
export async function* checkPages<Page extends PageEnd>(
  subject: string,
  pages: AsyncIterable<Page>,
  interrupt?: AbortSignal,
): AsyncIterable<Page> {
  const incomplete = (reason: string): UnexpectedReply =>
    new UnexpectedReply('unavailable', {
      subject,
      message: `the listing is incomplete, because the server ${reason}`,
      isTransient: false,
    });
  const [tokens, lastItems] = [new Set<string>(), new Set<string>()];
  let [emptyPages, latePages] = [0, 0];
  for await (const page of pages) {
    const { next, last, isTruncated = Boolean(next) } = page;
    if (!isTruncated) return yield page;
    if (!next) throw incomplete('truncated it without saying where to continue');
    if (tokens.has(next) || (last !== undefined && lastItems.has(last))) throw incomplete('repeats a page');
    tokens.add(next);
    if (last !== undefined) lastItems.add(last);
    emptyPages = last === undefined ? emptyPages + 1 : 0;
    if (emptyPages > MOST_EMPTY_PAGES) throw incomplete('keeps returning empty pages');
    yield page;
    if (interrupt?.aborted) latePages += 1;
    if (latePages > PAGES_AFTER_INTERRUPT) interrupt?.throwIfAborted();
  }
}
