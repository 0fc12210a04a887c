import type { OptionName } from '../cli/declarations.ts';
import { type Options, toFlag } from '../cli/options.ts';
import type { CommandPath } from '../core/commandPaths.ts';
import { openSandbox } from '../lab/sandbox/layout.ts';
import type { App } from '../verbs/app.ts';
import type { Wrapper } from './wrapper.ts';

/** Flags that 0.1.0 accepted and ignored. They are still ignored, now with a warning. */

/** Returns the options without the named flags, and warns once if any of them was given. */
export function ignoreFlags<Path extends CommandPath>(
  app: App,
  options: Options<Path>,
  names: readonly NoInfer<OptionName<Path>>[],
  why: string,
): Options<Path> {
  const given = names.filter((name) => options.has(name));
  if (given.length > 0) app.reporter.warn(`Ignoring ${given.map(toFlag).join(', ')}: ${why}.`);
  return options.with(Object.fromEntries(given.map((name) => [name, undefined])));
}

export const withCaNotice: Wrapper<'serve logserver'> = (current) => (app, args, options) =>
  current(
    app,
    args,
    ignoreFlags(app, options, ['ca'], 'set `caFile` in the configuration given with --peers'),
  );

export const withNativeLoadFlags: Wrapper<'sandbox load'> = (current) => async (app, args, options) => {
  const { state } = await openSandbox(options.required('dir'));
  const names = state.restate === undefined ? [] : (['log', 'size', 'reconfigureEvery'] as const);
  const why = 'a Restate sandbox is loaded with calls to its services, so use --entries';
  return await current(app, args, ignoreFlags(app, options, names, why));
};
