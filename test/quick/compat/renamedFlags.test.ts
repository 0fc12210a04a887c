import { expect, test } from 'vitest';
import { parseCommandLine } from '../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../src/commands.ts';
import { withEarlierCommands } from '../../../src/compat/commands.ts';

const ABOUT = { version: '0', columns: 100 };

/** Returns the options that reach the current command through the compatibility layer. */
async function receivedOptions(line: string) {
  const echoing = COMMAND_TABLE.commands
    .filter(({ hidden }) => !hidden)
    .map((spec) => ({ ...spec, load: async () => async (_app, _args, options) => options }));
  const table = { ...COMMAND_TABLE, commands: withEarlierCommands(echoing) };
  const { spec, args, options } = parseCommandLine(table, line.split(' '), ABOUT).invocation;
  return await (await spec.load())({ anyConfig: async () => ({ driver: 'native' }) }, args, options);
}

test.each(['backups prune', 'keys revoke unsigned'])('`%s` reads --confirm as --apply', async (line) => {
  expect((await receivedOptions(`${line} --confirm`)).flag('apply')).toBe(true);
  expect((await receivedOptions(`${line} --yes`)).flag('apply')).toBe(false);
});

test('`backup` reads --keep-points-for as --retention, and rejects two different periods', async () => {
  const line = 'backup --follow --keep-points-for';
  expect((await receivedOptions(`${line} 7d`)).text('retention')).toBe('7d');
  expect((await receivedOptions(`${line} 7d --retention 1w`)).text('retention')).toBe('7d');
  await expect(receivedOptions(`${line} 7d --retention 1d`)).rejects.toThrow('values differ');
  await expect(receivedOptions(`${line} soon`)).rejects.toThrow('--keep-points-for');
});

test.each(['backup', 'backups prune', 'keys revoke'])('the help of `%s` shows only the new name', (path) => {
  const { printed } = parseCommandLine(COMMAND_TABLE, [...path.split(' '), '--help'], ABOUT);
  expect(printed).toMatch(/--apply|--retention/);
  expect(printed).not.toMatch(/--confirm|--keep-points-for/);
});
