import { replaceValue, sameCommand } from '../../cli/typed.ts';
import { refusal } from '../../core/errors.ts';
import { AmbiguousHistory, type DescribedCluster } from '../../engines/common/ambiguousHistory.ts';
import type { Prompter } from '../../system/ports.ts';
import type { App } from './app.ts';

/** Asks which of several clusters the operator means, and returns its id. `flag` answers without a terminal. */
export async function selectHistory(
  prompter: Prompter,
  histories: readonly DescribedCluster[],
  flag: string,
): Promise<string> {
  const lines = histories.map(({ description }, index) => `${index + 1}. ${description}`);
  const reply = await prompter.guided({
    kind: 'choose',
    message: `Several clusters have backups in this repository:\n${lines.join('\n')}\nWhich one were your applications using?`,
    choices: histories.map(({ clusterId, name }, index) => ({
      value: clusterId,
      title: `${index + 1}. ${name} (${clusterId})`,
    })),
    explanation:
      'Only the entries of the chosen cluster are restored. The backups of the others are not changed.',
    canGoBack: false,
    flag,
  });
  if (reply.kind === 'answer') return String(reply.value);
  throw refusal('E_INTERRUPTED', { message: 'No cluster was chosen.' });
}

/**
 * Calls `use` with the history that `--from` has named. If none was named and several compete, it asks the operator
 * for one, and calls `use` again. The returned `app` proposes commands that include the answer.
 */
export async function withChosenHistory<T>(
  app: App,
  named: string | undefined,
  use: (from: string | undefined) => Promise<T>,
): Promise<{ readonly app: App; readonly from: string | undefined; readonly result: T }> {
  try {
    return { app, from: named, result: await use(named) };
  } catch (error) {
    if (!(error instanceof AmbiguousHistory) || !app.prompter.interactive || named !== undefined) throw error;
    const from = await selectHistory(app.prompter, error.histories, '--from');
    return { app: withHistory(app, from), from, result: await use(from) };
  }
}

/** On Restate, the command may already have `--from repository`. */
function withHistory(app: App, from: string): App {
  const { typed } = app;
  if (typed?.command.args.some((word) => word.split('=')[0] === '--from'))
    return { ...app, typed: replaceValue(typed, '--from', from) };
  const command = sameCommand(typed, '--from', from);
  return typed && command ? { ...app, typed: { ...typed, command } } : app;
}
