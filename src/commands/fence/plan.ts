import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import { exportCommand } from '../../core/native/reconstruct/holdings.ts';
import { interval, listOf, names } from '../../core/text.ts';
import { refuseByDecision } from '../../plans/flow.ts';
import { planner } from '../../plans/steps.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { NativePlanKind } from '../shared/planTarget.ts';
import { applyFence, fenceSteps } from './apply.ts';
import type { FencePlan, FenceResult } from './draft.ts';
import { draftFence } from './draft.ts';

export const planFence = planner(draftFence, fenceSteps);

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
      .map(
        (server) =>
          `${server.id} has a new store. Admit it with \`vlog-dr admit ${shellText([server.id])} --apply\`.`,
      ),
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
