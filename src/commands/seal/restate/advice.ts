import type { Typed } from '../../../cli/app.ts';
import { replaceValue, sameCommand } from '../../../cli/typed.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import { adviseStartingFirst } from '../../../core/findings/restate/silentNodes.ts';
import { copiesIn } from '../../../core/restate/logs/endLog.ts';
import { formatReplication } from '../../../core/restate/values.ts';
import { type Advice, adviceText } from '../../../core/text.ts';
import { nextByDecision } from '../../../plans/flow.ts';
import type { EndLogPlan } from './draft.ts';

/** No consent lifts a refusal of this plan, so the advice leads to another plan, which it does not apply. */
export function adviseAfterEndLog(plan: EndLogPlan, typed: Typed): Advice | undefined {
  const { decision, store, last, extension, remedy } = plan;
  if (decision !== 'refuse') return nextByDecision(plan, typed);
  if (store.state !== 'serves') return nextCommand('assess');
  if (remedy !== undefined) return `change the setting, and assess again. ${remedy}`;
  if (last.majority === 'no')
    return adviseStartingFirst(last.silent, adviceText(nextCommand('rebuild-metastore', '--without-silent')));
  if (hasFlag(typed, '--servers')) return 'correct `--servers`, or start those nodes, and plan again.';
  if (extension === undefined || extension.nodeset.length === 0) return 'start a log-server, and plan again.';
  const node = Math.min(extension.nodeset.length, copiesIn(extension.replication));
  const fewer = formatReplication({ node });
  const command = hasFlag(typed, '--replication')
    ? replaceValue(typed, '--replication', fewer).command
    : sameCommand(typed, '--replication', fewer);
  return `start more log-servers, and assess again. To continue with a lower replication instead: \`${command}\``;
}

function hasFlag({ command }: Typed, flag: string): boolean {
  return command.args.some((word) => word.split('=')[0] === flag);
}
