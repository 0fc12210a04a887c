import type { CommandSpec } from './app.ts';
import type { OptionGroup, OptionSpec } from './declarations.ts';
import { findEngine } from './otherEngine.ts';

/** The groups of a command that has one job, and several options for only one engine. */
export const BY_ENGINE = [
  ['Native clusters', 'native'],
  ['Restate clusters', 'restate'],
] as const;

interface OptionSection {
  /** `undefined` for the options that belong to no group. */
  readonly heading: string | undefined;
  readonly options: readonly OptionSpec[];
}

/** Arranges the visible options for the help, the man page and the reference. Ungrouped options come first. */
export function groupOptions({ options = [], optionGroups = [] }: CommandSpec): OptionSection[] {
  const findGroup = (option: OptionSpec) => optionGroups.find((group) => isMember(option, group));
  return [undefined, ...optionGroups]
    .map((group) => ({ heading: group?.[0], options: options.filter((one) => findGroup(one) === group) }))
    .filter((section) => section.options.length > 0);
}

function isMember(option: OptionSpec, [, members]: OptionGroup): boolean {
  if (typeof members === 'string') return findEngine(option) === members;
  return members.includes(option[0].split(' ')[0] ?? '');
}
