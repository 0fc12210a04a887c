import type { AnyPlan } from '../../commands/shared/savedPlans.ts';
import type { Playbook } from '../../guide/format.ts';
import { listEvents } from '../../guide/progress.ts';
import type { JournalRecord } from '../../runs/journal.ts';
import { detect, findOperator, recover } from './recovery.ts';
import type { DrillStage, Operator, ScenarioOn } from './scenario.ts';
import { longestSilence, type Oracle, PROVEN, statedLoss, type Told, toVerdict, worst } from './truth.ts';

/** A running cluster, and the parts of a drill that differ between engines. */
export interface Setting<S extends DrillStage> {
  readonly scene: S;
  /** Gives the logs a history of several segments, so that there is something to lose. */
  grow(operator: Operator): Promise<void>;
  /** Resolves when the clients are in the state that they should be in when the disaster happens. */
  begin(): Promise<Clients>;
}

/** The clients of the cluster. They know nothing about the drill. */
export interface Clients {
  /** Called right after the disaster. */
  goOn(): Promise<void>;
  /** Performs the follow-up actions that the results of the recovery ask of the operator. */
  followUp?(results: readonly object[]): Promise<void>;
  /** Returns the time of the first acknowledgement that any client received since `at`. */
  answeredSince(at: number): Promise<number>;
  /**
   * Stops the clients and checks which of their writes survived. If `isBack` is true, it also checks that the
   * control plane works.
   */
  end(operator: Operator, isBack: boolean, recovery: Recovery): Promise<Oracle>;
}

export interface Recovery {
  readonly applied: readonly AnyPlan[];
  /** A time after the disaster and before the playbook began. */
  readonly detectedAt: number;
}

/** What the playbook did, for the report. */
export interface Story {
  readonly playbook: Playbook;
  readonly records: readonly JournalRecord[];
}

/**
 * Runs a scenario: builds up a history, causes the disaster under load, and runs the playbook. The recovery
 * gets none of the drill's knowledge of the disaster. At the end, the claims of the recovery are compared
 * with what really happened. `tell` receives each part of the result as soon as it is known.
 */
export async function play<S extends DrillStage>(
  scenario: ScenarioOn<S>,
  { scene, ...setting }: Setting<S>,
  tell: (told: Told) => void,
): Promise<Story> {
  const { clock } = scene.app;
  const { expect = PROVEN, playbook: id } = scenario;
  let operator = await findOperator(scene, id);
  const act = async (title: string, run: ScenarioOn<S>['prepare']) => {
    if (run === undefined) return;
    await scene.step(title, async () => ({ value: undefined, detail: await run(scene, operator) }));
  };
  await setting.grow(operator);
  await act('what went before', scenario.prepare);
  const clients = await setting.begin();
  const disasterAt = clock.now();
  await act('the disaster', scenario.disaster);
  await clients.goOn();
  // Use a new operator that knows only the current state, because the cluster may have been replaced.
  operator = await findOperator(scene, id);
  await scene.step('assess', async () => {
    const { findings } = await detect(scene, operator);
    const codes = findings.filter((one) => one.severity !== 'info').map((one) => one.code);
    return { value: undefined, detail: [...new Set(codes)].join(', ') || 'nothing is wrong' };
  });
  const detectedAt = clock.now();
  const { applied, ended, records, runId } = await scene.step(`playbook ${id}`, async () => {
    const value = await recover(scene, scenario, operator);
    const kinds = value.applied.map(({ kind }) => kind).join(', ') || 'nothing to apply';
    return { value, detail: `${value.ended}: ${kinds}` };
  });
  const times = playbookTimes(records, operator.playbook);
  const isBack = ended === 'done';
  await clients.followUp?.(operator.results);
  const appendedAt = isBack ? await clients.answeredSince(times.recoveredAt ?? detectedAt) : undefined;
  const since = (at: number | undefined) => (at === undefined ? null : Math.max(0, at - disasterAt));
  const phases = {
    detectedMs: since(detectedAt),
    plannedMs: since(times.plannedAt),
    recoveredMs: since(times.recoveredAt),
    appendedMs: since(appendedAt),
    completedMs: since(times.completedAt),
  };
  tell({ phases, rtoMs: phases.appendedMs, ended, runId });
  const oracle = await clients.end(operator, isBack, { applied, detectedAt });
  const { findings } = await operator.runner.observe();
  const outage = { from: disasterAt, to: appendedAt ?? clock.now() };
  tell({ unknownEntries: oracle.unknown, outageMs: isBack ? longestSilence(oracle.ackedAt, outage) : null });
  // A contradiction shows only in the findings, because no plan may be applied when there is one.
  const isContradiction = findings.some(({ code }) => code === 'FORK' || code === 'CONTRADICTION');
  const verdicts = [...applied.map(toVerdict), ...(isContradiction ? ['contradiction' as const] : [])];
  const verdict = worst(verdicts);
  const stated = oracle.logs.flatMap((log) => applied.flatMap((plan) => statedLoss(plan, log)));
  tell({
    verdict,
    expected: expect.verdict,
    statedLoss: stated.map(({ from, to }) => ({ from, ...(to !== undefined && { to }) })),
    ...oracle.judge({ expect, verdict, ended, stated, disasterAt }),
  });
  await act('afterwards', scenario.afterwards);
  return { playbook: operator.playbook, records };
}

/** Reads the times from the journal of the playbook run, in which every record has a timestamp. */
function playbookTimes(records: readonly JournalRecord[], playbook: Playbook) {
  const recovering = playbook.steps.filter(({ phase }) => phase !== 'reconstitution').map(({ id }) => id);
  const events = listEvents(records).filter(
    ({ event }) => 'step' in event && recovering.includes(event.step),
  );
  return {
    /** When the first plan was ready for review. */
    plannedAt: events.find(({ event }) => event.type === 'planned')?.at,
    /**
     * When the last step that makes the log available again finished. Steps that restore redundancy come
     * later.
     */
    recoveredAt: events.findLast(({ event }) => event.type === 'finished' && event.outcome !== 'left out')
      ?.at,
    completedAt: records.findLast((record) => record.type === 'end' && record.outcome === 'done')?.at,
  };
}
