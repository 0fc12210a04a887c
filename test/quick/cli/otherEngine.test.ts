import { expect, it } from 'vitest';
import type { Engine } from '../../../src/cli/declarations.ts';
import { findEngine } from '../../../src/cli/otherEngine.ts';
import { parseCommandLine, runInvocation } from '../../../src/cli/program.ts';
import { COMMAND_TABLE } from '../../../src/commandTable.ts';
import { silentReporter } from '../../../src/system/ports.ts';

/** Returns the flags that are warned of before the command starts. */
async function listWarned(driver: Engine, line: string): Promise<string[]> {
  const { invocation } = parseCommandLine(COMMAND_TABLE, line.split(' '), { version: '', columns: 80 });
  if (invocation === undefined) throw new Error(`${line} is no command`);
  const warnings: string[] = [];
  const reporter = { ...silentReporter, warn: (text: string) => warnings.push(text) };
  const spec = { ...invocation.spec, load: async () => async () => 0 as const };
  await runInvocation({ reporter, anyConfig: async () => ({ driver }) }, { ...invocation, spec });
  return warnings.map((text) => text.replace(/ has no effect.*/, ''));
}

it.each([
  [
    'rebuild-metastore --lost s1 --without-silent --choose-side 1=a',
    ['--without-silent', '--lost'],
    ['--choose-side'],
  ],
  ['force-new-cluster --partitions x --check-entries 0', ['--partitions'], ['--check-entries']],
  ['verify --probe', ['--probe'], []],
  ['backup --follow --no-verify-after-upload', [], ['--no-verify-after-upload']],
  ['backup', [], []],
])('`%s` warns of %j on a native cluster, and of %j on Restate', async (line, native, restate) => {
  expect(await listWarned('native', line)).toEqual(native);
  expect(await listWarned('restate', line)).toEqual(restate);
});

it('declares the engine of every option whose help names one', () => {
  // These commands create a cluster or a configuration, and check their flags against `--driver`.
  const commands = COMMAND_TABLE.commands.filter(({ path }) => !/^(init|sandbox|drill)/.test(path));
  const all = commands.flatMap(({ options = [], hiddenOptions = [] }) => [...options, ...hiddenOptions]);
  const named = all.filter(([, text]) => /^(Restate|native):/i.test(text));
  expect(named.filter((one) => !one[1].toLowerCase().startsWith(`${findEngine(one)}:`))).toEqual([]);
});
