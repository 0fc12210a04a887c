import { expect, it } from 'vitest';
import { COMMAND_TABLE } from '../../../../src/commandTable.ts';
import type { NextCommand } from '../../../../src/core/commandLine.ts';
import { EXPLAINED } from '../../../../src/core/findings/finding.ts';

it.each(Object.entries(EXPLAINED).filter(([, { next }]) => next !== undefined))(
  '%s suggests an existing command with valid flags',
  (_, { next }) => {
    const { verb: path, args } = typeof next === 'function' ? next({}) : (next as NextCommand);
    const flags = args.filter((word) => word.startsWith('--'));
    const spec = COMMAND_TABLE.commands.find((command) => command.path === path);
    const known = (spec?.options ?? []).map(([text]) => text.split(' ')[0]);
    expect(spec?.path).toBe(path);
    expect(known).toEqual(expect.arrayContaining(flags));
  },
);
