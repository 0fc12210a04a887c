import { plural } from '../core/text.ts';
import { type Reporter, withMethods } from './ports.ts';

const MOST_SHOWN = 3;

/** For work on many logs, which often share a cause. `flush` prints the first warnings, and counts the others. */
export function gatherWarnings(reporter: Reporter): { readonly reporter: Reporter; flush(): void } {
  const warnings: string[] = [];
  return {
    reporter: withMethods(reporter, { warn: (message) => void warnings.push(message) }),
    flush: () => {
      const shown = warnings.length > MOST_SHOWN ? warnings.slice(0, 1) : warnings;
      const hidden = warnings.length - shown.length;
      for (const one of shown)
        reporter.warn(hidden === 0 ? one : `${one} And ${plural(hidden, 'more warning')}.`);
    },
  };
}
