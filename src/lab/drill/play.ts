import type { Playbook } from '../../guide/format.ts';
import { playbookEventSchema } from '../../guide/progress.ts';
import type { JournalRecord } from '../../plans/runs/journal.ts';
import type { AnyPlan } from '../../verbs/runs/savedPlans.ts';
import { detect, findOperator, recover } from './recovery.ts';
import type { DrillResult } from './result.ts';
import type { DrillStage, Operator, ScenarioOn } from './scenario.ts';
import { longestSilence, type Oracle, PROVEN, statedLoss, type Told, toVerdict, worst } from './truth.ts';

/** A cluster on the stage, with all that differs between engines. */
export interface Setting<S extends DrillStage> {
  readonly scene: S;
  /** A past: several segments, so that there is something to lose. */
  grow(operator: Operator): Promise<void>;
  /** Resolves when the clients are as the disaster is to find them. */
  begin(): Promise<Clients>;
}

/** They know nothing of the drill. */
export interface Clients {
  /** The disaster has been made. */
  goOn(): Promise<void>;
  /** Does what the results of the recovery tell the operator to do afterwards. */
  followUp?(results: readonly object[]): Promise<void>;
  /** When one of them was first acknowledged from that moment on. */
  answeredSince(at: number): Promise<number>;
  /** Ends their work, and looks what is left of it. `isBack`: then the control plane has to work, too. */
  end(operator: Operator, isBack: boolean, recovery: Recovery): Promise<Oracle>;
}

export interface Recovery {
  readonly applied: readonly AnyPlan[];
  /** After the disaster, and before the playbook began. */
  readonly detectedAt: number;
}

/** What the playbook did, for the report. */
export interface Story {
  readonly playbook: Playbook;
  readonly records: readonly JournalRecord[];
}

/**
 * A past, a disaster under load, then the playbook alone: nothing of what is known here about the disaster is given to the
 * recovery. At the end its words are held against the truth. `tell` is given each part of the result as it is known.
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
  // Who comes now knows only what stands there now: it may be another cluster.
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
  const times = { disasterAt, detectedAt, ...playbookTimes(records, operator.playbook) };
  const isBack = ended === 'done';
  await clients.followUp?.(operator.results);
  const appendedAt = isBack ? await clients.answeredSince(times.recoveredAt ?? detectedAt) : undefined;
  tell({ ...timesOf({ ...times, appendedAt }), ended, runId });
  const oracle = await clients.end(operator, isBack, { applied, detectedAt });
  const { findings } = await operator.runner.observe();
  const outage = { from: disasterAt, to: appendedAt ?? clock.now() };
  tell({ unknownEntries: oracle.unknown, outageMs: isBack ? longestSilence(oracle.ackedAt, outage) : null });
  // No plan says so: nothing may be applied then.
  const isContradiction = findings.some(({ code }) => code === 'FORK' || code === 'CONTRADICTION');
  const verdicts = [...applied.map(toVerdict), ...(isContradiction ? ['contradiction' as const] : [])];
  const verdict = worst(verdicts) ?? 'proven';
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

interface Times extends PlaybookTimes {
  readonly disasterAt: number;
  readonly detectedAt: number;
  readonly appendedAt: number | undefined;
}

function timesOf(times: Times): Pick<DrillResult, 'phases' | 'rtoMs'> {
  const since = (at: number | undefined) => (at === undefined ? null : Math.max(0, at - times.disasterAt));
  const phases = {
    detectedMs: since(times.detectedAt),
    plannedMs: since(times.plannedAt),
    recoveredMs: since(times.recoveredAt),
    appendedMs: since(times.appendedAt),
    completedMs: since(times.completedAt),
  };
  return { phases, rtoMs: phases.appendedMs };
}

interface PlaybookTimes {
  /** The first plan lay there to be read. */
  readonly plannedAt?: number;
  /** The last step was done that brings the log back; what makes it whole again comes after. */
  readonly recoveredAt?: number;
  readonly completedAt?: number;
}

/** From the journal of the playbook's run: it says of everything when it was done. */
function playbookTimes(records: readonly JournalRecord[], playbook: Playbook): PlaybookTimes {
  const recovering = new Set(
    playbook.steps.filter((step) => step.phase !== 'reconstitution').map((step) => step.id),
  );
  const times: { -readonly [K in keyof PlaybookTimes]: PlaybookTimes[K] } = {};
  for (const record of records) {
    if (record.type === 'end' && record.outcome === 'done') times.completedAt = record.at;
    if (record.type !== 'done') continue;
    const event = playbookEventSchema.safeParse(record.result).data;
    if (event === undefined || !('step' in event) || !recovering.has(event.step)) continue;
    if (event.type === 'planned') times.plannedAt ??= record.at;
    if (event.type === 'finished' && event.outcome !== 'left out') times.recoveredAt = record.at;
  }
  return times;
}
