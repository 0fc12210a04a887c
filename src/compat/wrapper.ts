import type { Command } from '../cli/app.ts';
import type { Options } from '../cli/options.ts';
import type { CommandPath } from '../core/commandPaths.ts';
import type { ExitCode } from '../core/errorCatalogue.ts';
import type { Advice } from '../core/text.ts';
import type { App } from '../verbs/app.ts';

/** Adds the behaviour of an earlier release around the current command. */
export type Wrapper<Path extends CommandPath> = (current: Command<App, Path>) => Command<App, Path>;

/** Passes every `--json` document of a command through `change`. */
export function withDocuments<Document extends object>(change: (document: Document) => object) {
  return <Path extends CommandPath>(current: Command<App, Path>): Command<App, Path> =>
    (app, args, options) =>
      current(mapDocuments(app, change), args, options);
}

/** Returns an app that passes every `--json` document through `change` before it is printed. */
export function mapDocuments<Document extends object>(app: App, change: (document: Document) => object): App {
  if (!app.flags.json) return app;
  const { out } = app;
  return {
    ...app,
    out: {
      ...out,
      result: (value, ...rest) => out.result(change(value as Document), ...rest),
      update: (value, ...rest) => out.update(change(value as Document), ...rest),
    },
  };
}

export interface Captured<Document> {
  readonly exit: ExitCode;
  readonly document: Document;
  readonly text: string;
  readonly next: Advice | undefined;
}

/** Runs a command and returns its result instead of printing it. */
export async function capture<Document extends object, Path extends CommandPath>(
  command: Command<App, Path>,
  app: App,
  args: readonly string[],
  options: Options<Path>,
): Promise<Captured<Document>> {
  let printed: Omit<Captured<Document>, 'exit'> | undefined;
  const result: App['out']['result'] = (document, text, next) => {
    printed = { document: document as Document, text: [text()].flat()[0] ?? '', next };
  };
  const exit = await command({ ...app, out: { ...app.out, result } }, args, options);
  if (printed === undefined) throw new Error('the command printed no result');
  return { ...printed, exit };
}
