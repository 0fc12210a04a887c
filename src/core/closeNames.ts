const MOST_SUGGESTIONS = 3;

/** Returns the known names that are most like a mistyped one. Case and surrounding spaces do not count. */
export function findCloseNames(typed: string, known: Iterable<string>): string[] {
  const wanted = fold(typed);
  const limit = Math.min(3, Math.ceil(wanted.length / 3));
  const close: { readonly name: string; readonly distance: number }[] = [];
  for (const name of known) {
    const folded = fold(name);
    if (Math.abs(folded.length - wanted.length) > limit) continue;
    const distance = countEdits(wanted, folded);
    if (distance <= limit) close.push({ name, distance });
  }
  close.sort((a, b) => a.distance - b.distance);
  return close
    .filter(({ distance }) => distance === close[0]?.distance)
    .slice(0, MOST_SUGGESTIONS)
    .map(({ name }) => name);
}

function fold(name: string): string {
  return name.trim().normalize('NFKC').toLowerCase();
}

/** The Levenshtein distance. */
function countEdits(from: string, to: string): number {
  let previous = Array.from({ length: to.length + 1 }, (_, length) => length);
  for (let row = 0; row < from.length; row += 1) {
    const current = [row + 1];
    for (let column = 0; column < to.length; column += 1) {
      const replaced = (previous[column] ?? 0) + Number(from[row] !== to[column]);
      current.push(Math.min(replaced, (previous[column + 1] ?? 0) + 1, (current[column] ?? 0) + 1));
    }
    previous = current;
  }
  return previous[to.length] ?? 0;
}
