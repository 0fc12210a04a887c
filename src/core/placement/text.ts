import type { Loss } from './losses.ts';
import type { PlacedLogletReport } from './members.ts';

type Fatal = PlacedLogletReport['fatalForData'];

/**
 * Formats fatal losses, such as `region eu; zone eu/a+eu/b, eu/a+us/c; server s1+s2`. Each set is fatal by
 * itself.
 */
export function fatalText({ losses, complete }: Fatal): string {
  if (losses.length === 0) return '(no such loss was found)';
  const levels = [...new Set(losses.map(({ level }) => level))];
  const texts = levels.map((level) => {
    const sets = losses.filter((loss) => loss.level === level);
    return `${level} ${setsText(sets)}`;
  });
  return `${texts.join('; ')}${complete ? '' : '; …'}`;
}

/** At most this many sets are listed, because a longer list only repeats a pattern. */
export const LISTED = 6;

function setsText(sets: readonly Loss[]): string {
  const shown = sets.slice(0, LISTED).map(({ names }) => names.join('+'));
  return sets.length > LISTED ? `${shown.join(', ')} or ${sets.length - LISTED} others` : shown.join(', ');
}
