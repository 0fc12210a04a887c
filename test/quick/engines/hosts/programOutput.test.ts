import { expect, test } from 'vitest';
import { OUTPUT_BEGINS, runProgram, runStreamedShell } from '../../../../src/engines/hosts/program.ts';

test.each(['yes', 'yes >&2'])('stops the endless output of `%s` at the limit', async (script) => {
  await expect(runProgram(['sh', '-c', script])).rejects.toThrow('its output is larger than 64 MiB');
});

test('finds the start of a script after a long greeting, and does not keep the greeting', async () => {
  const { code, stdout } = await runStreamedShell(['sh', '-c', 'yes | head -c 5000000; exec sh'], 'true', {});
  expect([code, stdout.endsWith(`${OUTPUT_BEGINS}\n`), stdout.length < 1_000_000]).toEqual([0, true, true]);
});
