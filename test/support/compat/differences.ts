import type { Shape } from './shapes.ts';
import type { Shapes } from './surface.ts';

/**
 * The record of a release omits hidden commands and flags, and the fields and metrics that the release marks
 * as deprecated. `vlog-dr schema` of 0.8.0 also describes the following output, which its manual does not show.
 */
const SCHEMAS_OF_HIDDEN_COMMANDS = ['playbook-approve', 'drill-trend', 'drill-verify-records'];
const IS_HIDDEN: Record<string, (alternative: Record<string, Shape>) => boolean> = {
  // The event `set` repeats the event `registers` under its name of 0.1.0.
  'backup-follow': ({ event }) => event?.join() === '="set"',
  // Only the hidden flag `--lost` prints a result with `forced`.
  seal: ({ forced }) => forced !== undefined,
  reconfigure: ({ forced }) => forced !== undefined,
};

/** Returns the shapes of the last release that the current code must keep. */
export function selectPromised(shapes: Shapes): Shapes {
  const promised = Object.entries(shapes)
    .filter(([name]) => !SCHEMAS_OF_HIDDEN_COMMANDS.includes(name))
    .map(([name, shape]) => [
      name,
      shape.filter((one) => typeof one === 'string' || !IS_HIDDEN[name]?.(one)),
    ]);
  return Object.fromEntries(promised);
}

/**
 * The deliberate breaks of the last release's interface, as the tests print them. Add one only if users gain
 * from it, and give its upgrade step in CHANGELOG.md. Empty this list when you record a release.
 */
export const DIFFERENCES: readonly string[] = [
  // Release 0.8.0 printed these fields only when it applied a plan of an older release.
  'restore .segments[].notDownloaded was removed',
  'restore .source.registers was removed',
  'restore .origin.source.registers was removed',
  // Release 0.8.0 refused to restore a log from a repository that had lost its id.
  'restore .repository.repositoryId may now be null',
];
