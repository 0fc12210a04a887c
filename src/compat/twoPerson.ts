import { type Command, confirmApply } from '../cli/app.ts';
import { EXIT } from '../core/errorCatalogue.ts';
import { approvalCode } from '../guide/approval.ts';
import type { App } from '../verbs/app.ts';
import { describeSavedPlan } from '../verbs/runs/command.ts';
import { decodePlanFile } from '../verbs/savedPlans.ts';
import type { Wrapper } from './wrapper.ts';

const REPLACEMENT = 'save the plan with --plan-out and let the second person apply that file';

/** The playbook engine enforces the approval itself, so that a resumed run cannot skip it. */
export const withTwoPersonNotice: Wrapper<'guide' | 'playbook run'> = (current) => (app, args, options) => {
  app.reporter.warn(`--two-person is deprecated: ${REPLACEMENT}.`);
  return current(app, args, options);
};

/**
 * `playbook approve FILE` shows a plan to a second person and prints the code that approves it. It changes
 * nothing.
 */
export const approveCommand: Command<App> = async (app, [file = '']) => {
  app.reporter.warn(`\`playbook approve\` is deprecated: ${REPLACEMENT}.`);
  const saved = decodePlanFile(file, await app.readText(file));
  const { planId, kind, cluster } = saved.plan;
  app.reporter.text(await describeSavedPlan(saved, app.out));
  await confirmApply(app, cluster, 'You approve this plan, for another person to apply.');
  const code = approvalCode(planId);
  app.out.result({ planId, kind, code }, () => `Approval code: ${code}`);
  return EXIT.done;
};
