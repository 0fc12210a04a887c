import { expect, test } from 'vitest';
import { parseCommandLine } from '../../../../src/cli/program.ts';
import { chooseJob } from '../../../../src/commands/restore/job.ts';
import { COMMAND_TABLE } from '../../../../src/commandTable.ts';

/** The cluster has no repository, so only the command line can decide. */
async function choose(engine: 'native' | 'restate', line: string): Promise<string> {
  const words = ['restore', ...line.split(' ')];
  const { invocation } = parseCommandLine(COMMAND_TABLE, words, { version: '', columns: 80 });
  const app = { connectAny: async () => ({ engine, config: { cluster: {} }, cluster: {} }) };
  return (await chooseJob(app, invocation.args[0], invocation.options)).kind;
}

test.each(['--accept-unproven cluster', '--accept-running 7', '--accept-overwrite all', '--nearest-proven'])(
  'a restore onto volumes rejects %s, which only a restore from the repository reads',
  async (option) => {
    await expect(choose('restate', `--to latest --from volumes ${option}`)).rejects.toMatchObject({
      code: 'E_USAGE',
      message: expect.stringContaining(option.split(' ')[0]),
    });
  },
);

test.each([
  ['native', 'orders --accept-loss orders --apply', 'native log'],
  ['native', '--to latest --from 1 --as-copy --append-first --abandon --accept-loss all', 'native point'],
  ['native', 'orders --to latest --as old --from 1 --plan-out file', 'native past'],
  ['restate', '--to latest --lost n1 --accept-loss all --producers-stopped', 'volumes'],
  ['restate', '--to latest --as-copy --map-deployment a=b --map-kafka a=b:1', 'repository'],
  ['restate', '--to latest --nearest-proven --accept-running 7 --accept-overwrite all', 'repository'],
  ['restate', '--to latest --from repository --accept-unproven cluster --producers-stopped', 'repository'],
  ['restate', '--to latest --service cart --key a --nearest-proven --accept-overwrite a', 'objects'],
  ['restate', '--undo RUN --skip-changed --show-values --wait 5s --accept-overwrite a', 'undo'],
  ['restate', '--resume-subscriptions --accept-loss group --apply', 'subscriptions'],
  // An option of the other engine causes only a warning.
  ['native', '--to latest --nearest-proven --lost n1', 'native point'],
  ['restate', '--to latest --from volumes --append-first', 'volumes'],
])('on a %s cluster, `restore %s` is the job "%s"', async (engine, line, kind) => {
  expect(await choose(engine, line)).toBe(kind);
});

test.each([
  ['native', 'orders --abandon', '--abandon needs --to.'],
  ['native', '--to latest --as old', '--as needs the log whose past is restored'],
  ['native', 'orders --to latest --as old --as-copy', '--as-copy applies only to the restore of a whole'],
  ['native', '--to latest --wait 5s', '--wait needs --service.'],
  ['restate', '--to latest --accept-overwrite alice', '--accept-overwrite needs --service.'],
  ['restate', '--to latest --from repository --lost n1', '--lost'],
  ['restate', '--to latest --service cart --as old', '--as cannot be combined with --service.'],
  ['restate', '--undo RUN --service cart', '--service cannot be combined with --undo.'],
  ['restate', '--resume-subscriptions --plan-out file', '--plan-out cannot be combined with'],
])('on a %s cluster, `restore %s` is a usage error', async (engine, line, message) => {
  await expect(choose(engine, line)).rejects.toMatchObject({
    code: 'E_USAGE',
    message: expect.stringContaining(message),
  });
});
