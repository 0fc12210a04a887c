/** A plan stores its consents as flags: `needs` has those that it requires, and `given` those that the operator passed. */

/** The flags that the plan requires but that were not given. */
export function missingFlags({ needs, given }: Record<'needs' | 'given', readonly string[]>): string[] {
  return needs.filter((flag) => !given.includes(flag));
}

export const OLD_METASTORE_DESTROYED = '--old-metastore-destroyed';

/** The values that were given for a flag: `1` for `--accept-loss 1`. */
export function givenValues(
  { given }: { readonly given: readonly string[] },
  flag: '--accept-loss' | '--accept-unproven' | '--lost',
): Set<string> {
  return new Set(given.flatMap((one) => (one.startsWith(`${flag} `) ? one.slice(flag.length + 1) : [])));
}

export function isLossAccepted(plan: { readonly given: readonly string[] }): boolean {
  return givenValues(plan, '--accept-loss').size > 0;
}
