/**
 * Each entry names the one that its writer had seen, `log@position`, or nothing. Answers those that are there although what they name
 * is not: an effect without its cause.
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
