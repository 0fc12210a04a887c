import { Option } from 'commander';
import { ignoreDrError } from '../core/errors.ts';
import type { Reporter } from '../system/ports.ts';
import type { Engine, OptionSpec } from './declarations.ts';

export interface KnowsEngine {
  readonly reporter: Reporter;
  anyConfig(): Promise<{ readonly driver: Engine }>;
}

const NAMES = { native: 'native', restate: 'Restate' } as const;

/** The only engine to which an option applies, or `undefined` if it applies to both. */
export function findEngine(spec: OptionSpec): Engine | undefined {
  return spec[2] === 'repeat' ? spec[3] : spec[2];
}

/**
 * Warns of each given option that belongs to the other engine. Scripts may pass such options, so they are not
 * an error here. A command still refuses an option if ignoring it would be dangerous.
 */
export async function warnOfOtherEngine(
  app: KnowsEngine,
  declared: readonly OptionSpec[],
  values: Readonly<Record<string, unknown>>,
): Promise<void> {
  for (const spec of declared) {
    const engine = findEngine(spec);
    const option = new Option(spec[0]);
    const value = values[option.attributeName()];
    const isGiven = option.negate ? value === false : value !== undefined;
    if (engine === undefined || !isGiven) continue;
    // The command itself reports a configuration that cannot be loaded.
    const config = await ignoreDrError(() => app.anyConfig());
    if (config !== undefined && config.driver !== engine)
      app.reporter.warn(
        `${option.long} has no effect on a ${NAMES[config.driver]} cluster. It is for ${NAMES[engine]} clusters.`,
      );
  }
}
