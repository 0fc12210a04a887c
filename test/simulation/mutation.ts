/**
 * One deliberate protocol bug: fragments of the production code, and their replacements. Each fragment must
 * occur exactly once in the simulated sources, in any file, so moving, merging or formatting files does not
 * affect a mutation (`places.ts`).
 */
export interface Mutation {
  readonly name: string;
  /** The profiles that are run to detect it. */
  readonly profiles: readonly string[];
  readonly edits: readonly { readonly code: string; readonly instead: string }[];
}
