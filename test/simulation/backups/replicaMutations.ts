import type { Mutation } from '../mutation.ts';

function mutation(name: string, code: string, instead: string): Mutation {
  return { name: `replica: ${name}`, profiles: ['backups'], edits: [{ code, instead }] };
}

/** Bugs with which a replica silently differs from a new one, or gets an error for lost entries that it never read. */
export const REPLICA_MUTATIONS: readonly Mutation[] = [
  mutation(
    'a cursor is valid while its loglet is in the chain',
    'return smallest(end, endOfSegment(segment) ?? MAX_POSITION);',
    'return end;',
  ),
  mutation(
    'a gap among the applied entries is ignored',
    'const gap = findSeenGap(cursor, chain);',
    'const gap = undefined;',
  ),
  mutation('a skipped gap counts as applied', 'skipped: skipped.slice(-MAX_SKIPPED),', 'skipped: [],'),
  mutation('a position is not checked without a cursor', 'saved ?? this.#inferCursor(from)', 'saved'),
  mutation(
    'a read does not check a newer chain',
    'chain = await verified(ctx.view.refreshed());',
    'chain = await ctx.view.refreshed();',
  ),
  mutation(
    'a loglet outside the chain counts as complete',
    'return { end: smallest(common.end, end), obstacles };',
    'return { end: common.end, obstacles };',
  ),
  mutation(
    'a restored cluster accepts no earlier cursor',
    'const source = await findSource(log, oldest.logletId);',
    'const source = undefined;',
  ),
];
