import type { App } from '../commands/shared/app.ts';
import { ignoreDrError } from '../core/errors.ts';
import type { Assessment } from '../core/findings/assessment.ts';
import { groupByCause } from '../core/findings/causes.ts';
import { reasonsFor } from './choose.ts';
import type { Playbook } from './format.ts';
import { eventsIn, runCommand } from './session.ts';

/**
 * Whether the last run of a playbook has left exactly these findings. While no command helps, another run would
 * end in the same way.
 */
export async function madeNoProgress(app: App, playbook: Playbook, assessment: Assessment): Promise<boolean> {
  const reasons = groupByCause(reasonsFor(playbook, assessment));
  if (assessment.next !== null || reasons.length === 0) return false;
  const runs = app.playbookRuns(await app.anyConfig());
  const last = (await runs.list()).findLast(({ command }) => command === runCommand(playbook.id));
  const shown = last && (await ignoreDrError(() => runs.show(last.runId)));
  const left = eventsIn(shown?.records ?? []).flatMap((event) =>
    event.type === 'finished' && event.outcome === 'incomplete' ? (event.because ?? []) : [],
  );
  return reasons.every(({ message }) => left.some((because) => because.includes(message)));
}
