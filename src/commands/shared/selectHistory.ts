import { refusal } from '../../core/errors.ts';
import type { DescribedCluster } from '../../engines/native/restore/lineage/clusterHistories.ts';
import type { Prompter } from '../../system/ports.ts';

/** Asks which of several clusters the operator means, and returns its id. `flag` answers without a terminal. */
export async function selectHistory(
  prompter: Prompter,
  histories: readonly Readonly<Record<keyof DescribedCluster, string>>[],
  flag: string,
): Promise<string> {
  const lines = histories.map(({ description }, index) => `${index + 1}. ${description}`);
  const reply = await prompter.guided({
    kind: 'choose',
    message: `Several clusters have backups in this repository:\n${lines.join('\n')}\nWhich one were your applications using?`,
    choices: histories.map(({ clusterId, name }, index) => ({
      value: clusterId,
      title: `${index + 1}. ${name}`,
    })),
    explanation:
      'Only the entries of the chosen cluster are restored. The backups of the others are not changed.',
    canGoBack: false,
    flag,
  });
  if (reply.kind === 'answer') return String(reply.value);
  throw refusal('E_INTERRUPTED', { message: 'No cluster was chosen.' });
}
