import type { CommandPath, Declarations } from '../core/commandPaths.ts';
/** Derives the names and kinds of each command's options from the command's declaration. */

/**
 * An option in commander's syntax, and its description. `repeat` follows if it may be given several times,
 * and then an engine if it applies only to clusters of that engine.
 */
export type OptionSpec =
  | readonly [flags: string, text: string, engine?: Engine]
  | readonly [flags: string, text: string, repeat: 'repeat', engine?: Engine];

/** A heading in a command's help, with its flags or with the engine whose options it lists. */
export type OptionGroup = readonly [heading: string, members: readonly string[] | Engine];

export type Engine = 'native' | 'restate';

/** The commands that declare an option. */
export type Declaring<Name extends string> = {
  [Path in CommandPath]: Name extends OptionName<Path> ? Path : never;
}[CommandPath];

/**
 * The options without a value. If `Path` is a union, each of these types has only the options common to all.
 */
export type FlagName<Path extends CommandPath> = string & keyof ByKind<'flag'>[Path];
/** The options that have one value. */
export type ValueName<Path extends CommandPath> = string & keyof ByKind<'value'>[Path];
/** The options that have one value or several. */
export type ListName<Path extends CommandPath> = string & keyof ByKind<'value' | 'list'>[Path];
export type OptionName<Path extends CommandPath> = string & keyof ByKind<'flag' | 'value' | 'list'>[Path];

type ByKind<Kind> = {
  [Path in CommandPath]: {
    [Spec in SpecsOf<Path> as KindOf<Spec> extends Kind ? NameOf<Spec[0]> : never]: Spec;
  };
};

type SpecsOf<Path> = Listed<
  Declarations['global'] | Extract<Declarations[keyof Declarations], { path: Path }>
>;

type Listed<Declaration> =
  | (Declaration extends { options: readonly (infer Spec extends OptionSpec)[] } ? Spec : never)
  | (Declaration extends { hiddenOptions: readonly (infer Spec extends OptionSpec)[] } ? Spec : never);

type KindOf<Spec> = Spec extends
  | readonly [string, string, 'repeat', Engine?]
  | readonly [`${string}...${string}`, string, Engine?]
  ? 'list'
  : Spec extends readonly [`${string} ${string}`, string, Engine?]
    ? 'value'
    : 'flag';

/**
 * The name under which commander stores an option: `planOut` for `--plan-out <FILE>`, `backup` for
 * `--no-backup`.
 */
type NameOf<Flags extends string> = Flags extends `${infer Flag} ${string}`
  ? NameOf<Flag>
  : Flags extends `--no-${infer Name}`
    ? CamelCase<Name>
    : Uncapitalize<CamelCase<Flags>>;

type CamelCase<Name extends string> = Name extends `${infer Head}-${infer Rest}`
  ? `${Head}${CamelCase<Capitalize<Rest>>}`
  : Name;
