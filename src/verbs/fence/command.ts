import { type Command, confirmApply } from '../../cli/app.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { NO_EVIDENCE } from '../../core/evidence.ts';
import { describeGeneration } from '../../core/generation.ts';
import { SECOND_MS } from '../../core/quantities.ts';
import { exportCommand } from '../../core/reconstruct/holdings.ts';
import { interval, listOf, names, withNext } from '../../core/text.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { observe } from '../../engines/native/observe/observe.ts';
import { finishPlan, nextByDecision, refuseByDecision, runPlan } from '../../plans/flow.ts';
import { hasWork } from '../../plans/plan.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import { rest } from '../../system/retry.ts';
import type { App } from '../app.ts';
import type { NativePlanKind } from '../planTarget.ts';
import { applyFence, fenceSteps } from './apply.ts';
import type { FencePlan, FenceResult } from './draft.ts';
import { planFence } from './plan.ts';

/**
 * `fence`: moves servers that returned after a recovery to its generation, before any client can use them.
 */
export const fenceCommand: Command<App, 'fence'> = async (app, _, options) => {
  const connection = await app.connect();
  if (!options.flag('watch'))
    return finishPlan(app, connection, { plan: await planNow(connection), kind: fenceKind }, options);
  const apply = options.flag('apply');
  if (apply) await confirmApply(app, connection.config.cluster, 'Every server that returns will be fenced.');
  return watch(app, connection, { everyMs: options.duration('every', { bare: SECOND_MS }) ?? 5_000, apply });
};

async function planNow({ cluster }: Connection): Promise<FencePlan> {
  return planFence({ observation: await observe(cluster), clusterName: cluster.name });
}

/** Runs until it is interrupted, and prints only when something has changed. */
export async function watch(
  app: App,
  connection: Connection,
  { everyMs, apply }: { everyMs: number; apply: boolean },
): Promise<ExitCode> {
  let message = '';
  let trouble = '';
  while (!app.signal.aborted) {
    const plan = await planNow(connection);
    if (plan.planId !== message) {
      message = plan.planId;
      const next = apply ? undefined : app.typed && nextByDecision(plan, app.typed);
      app.out.line({ ...plan, applied: false }, withNext(fenceKind.text(plan, app.out), next));
    }
    if (apply && hasWork(plan))
      try {
        const { document, text } = await runPlan(app, connection, { plan, evidence: NO_EVIDENCE }, fenceKind);
        app.out.line(document, text);
        trouble = '';
      } catch (error) {
        // Another command may hold the lock right now. Keep watching, or this server and any that return
        // later would stay unfenced.
        if (!(error instanceof DrError)) throw error;
        if (error.message !== trouble)
          app.reporter.warn(`Not fenced yet: ${error.message} Still watching, and will retry.`);
        trouble = error.message;
      }
    await rest(app.clock, everyMs, app.signal);
  }
  return EXIT.interrupted;
}

export const fenceKind: NativePlanKind<FencePlan> = {
  steps: fenceSteps,
  text: fenceText,
  exitCode: chooseExit,
  refuseUnlessApplicable: (plan) => refuseByDecision(plan, 'E_STALE_GENERATION'),
  apply: async (plan, { cluster, journal }) => {
    const result = await applyFence({ cluster, plan, journal });
    return {
      results: { result },
      text: fencedText(plan, result),
      next: plan.servers.some(({ state }) => state === 'silent')
        ? '`vlog-dr fence --apply` when the unreachable servers return, or add --watch.'
        : undefined,
      exit: chooseExit(plan),
    };
  },
};

function chooseExit(plan: FencePlan): ExitCode {
  return hasUnresolved(plan) || plan.decision === 'refuse' ? EXIT.attention : EXIT.done;
}

/**
 * Two cases need the operator's attention. A server that could not be fenced may still return and obey the
 * old control plane, and entries that are not in the log need to be reviewed.
 */
function hasUnresolved({ servers, quarantine }: FencePlan): boolean {
  const isOpen = servers.some(({ state }) => state === 'silent' || state === 'other cluster');
  return isOpen || quarantine.some(({ entries }) => entries !== undefined);
}

/** Formats a fence plan for the operator to review. */
function fenceText(plan: FencePlan): string {
  return [
    titleOf(plan, `fence the servers that are below generation ${describeGeneration(plan.generation)}`),
    ...plan.servers.map(serverText),
    ...plan.quarantine.flatMap(outsideText),
    ...plan.servers
      .filter((server) => server.state === 'not admitted' && server.detail === undefined)
      .map((server) => `${server.id} has a new store. Admit it with \`vlog-dr admit ${server.id} --apply\`.`),
    ...endingText(plan, { hasUnresolved: hasUnresolved(plan) }),
  ].join('\n');
}

function outsideText(loglet: FencePlan['quarantine'][number]): string[] {
  const { logId, logletId, index, servers, because, open, entries } = loglet;
  const line =
    `  Outside the chain: loglet ${logletId} of log ${logId}, segment ${index}, on ${names(servers)}: ` +
    `${because}${open.length === 0 ? '; sealed' : ''}`;
  if (entries === undefined) return [line];
  return [
    line,
    `     IT HOLDS ENTRIES ${interval(entries)} THAT THE LOG DOES NOT HAVE, and they may have been ` +
      `acknowledged. They are kept. \`${exportCommand(logId, logletId)}\` writes them to a file.`,
  ];
}

function serverText(server: FencePlan['servers'][number]): string {
  const held = server.generation === undefined ? '' : `, generation ${describeGeneration(server.generation)}`;
  const detail = server.detail === undefined ? '' : `: ${server.detail}`;
  return (
    `  ${server.id}  ${server.state === 'silent' ? 'UNREACHABLE' : server.state.toUpperCase()}` +
    `${held}${detail}`
  );
}

function fencedText(plan: FencePlan, result: FenceResult): string {
  const silent = plan.servers.filter((server) => server.state === 'silent').map((server) => server.id);
  return listOf(
    `Now at generation ${describeGeneration(plan.generation)}: ${names(result.fenced)}.`,
    result.sealedOn.length > 0 &&
      `Loglets that are not in the chain were sealed on ${names(result.sealedOn)}. ` +
        'Their entries are kept but not served.',
    silent.length > 0 && `NOT FENCED: ${names(silent)} did not answer.`,
  ).join('\n');
}
