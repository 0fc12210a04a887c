/**
 * Finds effects without a cause. Each entry is either empty or names the entry that its writer had seen, as
 * `log@position`. Returns the entries that are present although the entry they name is missing.
 */
export function uncaused(logs: ReadonlyMap<string, readonly string[]>): string[] {
  return [...logs].flatMap(([log, entries]) =>
    entries.flatMap((cause, index) => {
      const [from = '', position] = cause.split('@');
      const isThere = cause === '' || Number(position) < (logs.get(from)?.length ?? 0);
      return isThere ? [] : [`${log}@${index} was caused by ${cause}`];
    }),
  );
}
