import { type Options, parseLogId } from '../../cli/options.ts';
import { commandOn, consentFlags } from '../../core/commandLine.ts';
import { missingFlags } from '../../core/consent.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, isFailure, refusal, usageError } from '../../core/errors.ts';
import { commandFor, verbFor } from '../../core/findings/causes.ts';
import { type Finding, isAccessCode, severityOf } from '../../core/findings/finding.ts';
import { NOT_EXAMINED } from '../../core/findings/margin.ts';
import type { LogState } from '../../core/findings/native/clusterState.ts';
import type { LogId } from '../../core/ids.ts';
import { lastSegment, type Segment } from '../../core/native/chain.ts';
import type { ServerStatus } from '../../core/native/logletState.ts';
import { logsText, plural } from '../../core/text.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { judge } from '../../engines/native/observe/clusterState.ts';
import type { LogServer } from '../../log/logServer.ts';
import { listChanges } from '../../plans/effect.ts';
import type { Effects, PlanSummary } from '../../plans/effects.ts';
import { finishPlan, type PlanApp, refuseByDecision } from '../../plans/flow.ts';
import { type Draft, hasWork } from '../../plans/plan.ts';
import { forLog, listActions, type Procedure, runProcedure } from '../../plans/steps.ts';
import { abridge, byLogs, toAssumed } from '../../plans/text.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { withMethods } from '../../system/ports.ts';
import { gatherWarnings } from '../../system/warnings.ts';
import type { Applying, NativePlanKind } from './planTarget.ts';
import {
  type LogPlan,
  planSeveral,
  type SeveralLogsPlan,
  type SeveralLogsResult,
  severalDoneText,
  severalLogsText,
} from './severalLogsPlan.ts';

export function requireLogNames(names: readonly string[], options: Options<'seal' | 'reconfigure'>): void {
  const isAll = options.flag('all');
  if (isAll && names.length > 0) throw usageError('Specify either logs or --all, not both.');
  if (!isAll && names.length === 0) throw usageError('Specify one or more logs, or pass --all.');
}

/** A command that can be given several logs. */
export interface LogCommand<P extends LogPlan, Result = unknown> extends NativePlanKind<P> {
  readonly command: SeveralLogsPlan['command'];
  /** `isBrief` leaves out what the effects say. */
  summary(plan: P, isBrief?: boolean): string;
  /** What applying these plans gives up. */
  describeEffects(plans: readonly P[]): Effects;
  readonly steps: (plan: Draft<P>) => Procedure<Applying<P>, Result>;
  /** Whether the result for one log needs no attention. */
  isClean(result: Result): boolean;
  /** Throws the refusal that the steps for one log would raise in the cluster as it is. */
  assertFeasible?(cluster: Cluster, plan: P): Promise<void>;
  /** Throws if the plans of all logs are refused for another reason than an unsealable loglet. */
  refuseAll?(plans: readonly P[]): void;
}

const PLANNED_AT_ONCE = 16;

/** Plans for one log, or combines several logs into one plan with one consent and one journal. */
export async function planForLogs<P extends LogPlan>(
  app: PlanApp<Connection>,
  connection: Connection,
  request: {
    readonly names: readonly string[];
    readonly kind: LogCommand<P>;
    readonly isAsRequested?: (last: Segment) => boolean;
  },
  options: Options<'seal' | 'reconfigure'>,
  planOne: (cluster: Cluster, log: LogId, known: readonly LogId[]) => Promise<P>,
): Promise<ExitCode> {
  const { names, kind, isAsRequested } = request;
  const { command } = kind;
  const { cluster } = connection;
  const named = [...new Set(names)].map(parseLogId);
  const [only] = named;
  if (only !== undefined && named.length === 1) {
    const plan = await planOne(cluster, only, named);
    const assertFeasible = async () => await kind.assertFeasible?.(cluster, plan);
    return finishPlan(app, connection, { plan, kind, assertFeasible }, options);
  }
  const logServers = new Map([...cluster.logServers].map(([id, server]) => [id, askedOnce(server)]));
  // `--accept-loss all` may mean a log of that name which is no longer selected, so `planOne` gets every known log.
  const { logs, known, unexamined } =
    named.length > 0
      ? { logs: named, known: named, unexamined: [] }
      : await selectLogs(cluster, command, isAsRequested);
  const planned = await planEach(logs, async (log) => {
    const part = await planOne({ ...cluster, logServers }, log, known);
    await kind.assertFeasible?.({ ...cluster, logServers }, part);
    return part;
  });
  const plan = planSeveral({
    cluster: { id: cluster.clusterId, name: cluster.name },
    command,
    ...planned,
    unexamined,
  });
  return finishPlan(app, connection, { plan, kind: severalLogsKind(kind) }, options);
}

/**
 * Plans each log. A log that is refused, for example because it is forked, does not block the others. If all
 * are refused, the first error is thrown.
 */
export async function planEach<P extends LogPlan>(
  logs: readonly LogId[],
  planOne: (log: LogId) => Promise<P>,
): Promise<{ readonly logs: P[]; readonly unplanned: SeveralLogsPlan['unplanned'] }> {
  const refused = new Map<LogId, DrError>();
  const plans = await TaskPool.each(logs, PLANNED_AT_ONCE, (log) =>
    planOne(log).catch((error: unknown) => {
      if (!(error instanceof DrError)) throw error;
      refused.set(log, error);
      return undefined;
    }),
  );
  const [first] = refused.values();
  if (first !== undefined && refused.size === logs.length) throw first;
  return {
    logs: plans.filter((plan) => plan !== undefined),
    unplanned: logs.flatMap((logId) => {
      const because = refused.get(logId)?.message;
      return because === undefined ? [] : [{ logId, because }];
    }),
  };
}

/**
 * Wraps a server so that it is asked for its status and its peers only once while many logs are planned. An unreachable
 * server then costs only one timeout, and no server is flooded until it looks unreachable.
 */
function askedOnce(server: LogServer): LogServer {
  let asked: Promise<ServerStatus> | undefined;
  const status = () => (asked ??= server.status());
  const peers = new Map<string, ReturnType<LogServer['reachPeers']>>();
  return withMethods(server, {
    status,
    states: (...args) => status().then(() => server.states(...args)),
    reachPeers: (serverIds) => {
      const reached = peers.get(serverIds.join()) ?? server.reachPeers(serverIds);
      peers.set(serverIds.join(), reached);
      return reached;
    },
  });
}

/**
 * The logs that `--all` selects: every log for which `assess` recommends this command and, if servers or a
 * policy were requested, every log that does not match the request yet. `unexamined` lists the other logs
 * that may need the command, because it is unknown whether they take appends.
 */
export async function selectLogs(
  cluster: Cluster,
  verb: 'reconfigure' | 'seal',
  isAsRequested: (last: Segment) => boolean = () => true,
): Promise<{
  readonly logs: LogId[];
  readonly known: LogId[];
  readonly unexamined: SeveralLogsPlan['unplanned'];
}> {
  const { state, findings } = await judge(cluster);
  const asked = new Set(
    findings
      .filter((finding) => severityOf(finding) !== 'info')
      .filter((finding) => verbFor({ ...finding, next: commandFor(finding) }) === verb)
      .map((finding) => finding.logId),
  );
  const logs = state.logs
    .filter(({ logId, register }) => asked.has(logId) || (register && !isAsRequested(lastSegment(register))))
    .map(({ logId }) => logId);
  if (logs.length === 0 && !state.observation.registerReadable)
    throw refusal('E_METASTORE_UNAVAILABLE', {
      message:
        `The MetaStore cannot be read (${state.metaStore.problem ?? 'no detail'}), ` +
        `so it is unknown which logs need \`${verb}\`.`,
    });
  const selected = new Set(logs);
  const others = state.logs.filter(({ logId }) => !selected.has(logId));
  const known = state.logs.map(({ logId }) => logId);
  return { logs, known, unexamined: others.flatMap((log) => explainUnexamined(log, findings)) };
}

/** A sequencer whose release is too old to be probed is only a note in `assess`, so it is not reported here. */
function explainUnexamined(
  { logId, last }: LogState,
  findings: readonly Finding[],
): SeveralLogsPlan['unplanned'] {
  if (last?.taking !== NOT_EXAMINED) return [];
  const needed = new Set<string>([...last.missing, ...(last.paths?.unknown ?? []).map(({ from }) => from)]);
  const causes = findings
    .filter(
      ({ code }) =>
        isAccessCode(code) || code === 'SERVER_UNREACHABLE_FROM_HERE' || code === 'LOG_NOT_EXAMINED',
    )
    .filter((finding) => severityOf(finding) !== 'info' && finding.serverIds?.some((id) => needed.has(id)))
    .map(({ message }) => message);
  return causes.length === 0
    ? []
    : [
        {
          logId,
          because: `Its last loglet could not be examined, and appends may fail. ${causes.join(' ')}`,
        },
      ];
}

/** Enough that one slow server does not make hundreds of logs wait in line. */
const APPLIED_AT_ONCE = 8;

/**
 * Applies each log's plan. Each log has its own steps in the journal, so a resumed run continues with the
 * unfinished ones. If another client has reconfigured a log in the meantime, only that log's plan fails, and
 * the log itself is healthy.
 */
export async function applySeveral<P extends LogPlan>(
  verb: LogCommand<P>,
  { cluster, plan, journal }: Applying<SeveralLogsPlan<P>>,
): Promise<SeveralLogsResult[]> {
  const { reporter: quiet, flush } = gatherWarnings(cluster.reporter);
  const toDo = plan.logs.filter((part) => part.decision === 'apply');
  const stage = cluster.reporter.stage(`${plan.command}, ${plural(toDo.length, 'log')}`);
  const results = await TaskPool.each(
    toDo,
    APPLIED_AT_ONCE,
    (part) => applyPart(verb, { cluster: { ...cluster, reporter: quiet }, plan: part, journal }),
    (count) => stage.update(`${count} done`),
  );
  stage.done();
  flush();
  return results;
}

async function applyPart<P extends LogPlan>(
  verb: LogCommand<P>,
  input: Applying<P>,
): Promise<SeveralLogsResult> {
  const { logId } = input.plan;
  const procedure = verb.steps(input.plan);
  const steps = forLog(logId, procedure.steps);
  try {
    const isClean = verb.isClean(await runProcedure({ ...procedure, steps }, input));
    return { logId, outcome: isClean ? 'done' : 'attention' };
  } catch (error) {
    if (!isFailure(error)) throw error;
    const code = error instanceof DrError ? { code: error.code } : {};
    const own = new Set(listActions(steps).map(({ step }) => step));
    const isChanged = listChanges(steps, input.journal.report()).some(({ step }) => own.has(step));
    const message = isChanged && error instanceof DrError ? error.problem : error.message;
    return { logId, outcome: 'failed', ...code, message };
  }
}

/** `whole` is the plan that is applied: the only one of `plans`, or the one that combines them. */
export function summarizeLogPlans<P extends LogPlan>(
  verb: LogCommand<P>,
  plans: readonly P[],
  whole: Pick<LogPlan, 'problems' | 'assumptions'>,
): PlanSummary {
  // A plan that only lacks its consents must show what they would give up.
  const wanted = plans.filter((plan) => hasWork(plan) || missingFlags(plan).length > 0);
  const summaries = wanted.map((plan) => ({ logId: plan.logId, text: verb.summary(plan, true) }));
  const texts = [...new Set(summaries.map(({ text }) => text))];
  const situation = [
    `Plan: ${verb.command} ${logsText(wanted.map(({ logId }) => logId))}.`,
    ...(texts.length === 1 && wanted.length > 1
      ? texts.map((text) => `Each log: ${text}`)
      : abridge(byLogs(summaries), false)),
  ];
  // The summary and the effects say this once for all logs.
  const problems = whole.problems.filter((one) => !/^Loglet \w+ cannot be sealed, because some/.test(one));
  const brief = { situation, problems, doubts: whole.assumptions.map(toAssumed) };
  return { effects: verb.describeEffects(wanted), brief: wanted.length > 0 ? brief : undefined };
}

export function severalLogsKind<P extends LogPlan>(verb: LogCommand<P>): NativePlanKind<SeveralLogsPlan<P>> {
  return {
    steps: ({ logs }) => ({
      steps: logs.filter(hasWork).flatMap((log) => forLog(log.logId, verb.steps(log).steps)),
    }),
    text: (plan, out) => severalLogsText(plan, verb, out),
    summarize: (plan) => summarizeLogPlans(verb, plan.logs, plan),
    wayWithoutLoss: ({ logs }, typed) =>
      logs.map((log) => verb.wayWithoutLoss?.(log, typed)).find((advice) => advice !== undefined),
    exitCode: ({ logs, unplanned }) =>
      unplanned.length > 0 || logs.some((part) => part.decision === 'refuse') ? EXIT.attention : EXIT.done,
    refuseUnlessApplicable: (plan) => {
      if (plan.decision === 'refuse') verb.refuseAll?.(plan.logs);
      // The plan's text names the logs, and many of them usually share one cause.
      const problems = [...new Set(plan.problems.map((one) => one.replace(/^Loglet \w+/, 'A loglet')))];
      refuseByDecision(
        { ...plan, problems, needs: consentFlags(plan.needs), given: consentFlags(plan.given) },
        'E_UNSEALABLE',
      );
    },
    apply: async (plan, { cluster, journal }) => {
      const results = await applySeveral(verb, { cluster, plan, journal });
      const isWhole =
        results.every(({ outcome }) => outcome === 'done') &&
        results.length === plan.logs.length + plan.unplanned.length;
      const sealed = results.flatMap(({ logId, outcome }) =>
        plan.command === 'seal' && outcome !== 'failed' ? [logId] : [],
      );
      return {
        results: { results },
        isServing: plan.command === 'reconfigure' && isWhole,
        logs: [...plan.logs.filter(({ decision }) => decision !== 'nothing to do'), ...plan.unplanned].map(
          ({ logId }) => logId,
        ),
        text: severalDoneText(plan, results),
        next:
          sealed.length > 0
            ? `\`${commandOn('reconfigure', sealed)} --apply\`, so that these logs accept appends again.`
            : undefined,
        exit: isWhole ? EXIT.done : EXIT.attention,
      };
    },
  };
}
