import { actionsIn, type PlanAction } from '../../../plans/plan.ts';
import { STEPS as ETCD_STEPS, stepsThatMake } from '../etcd/apply.ts';
import type { RegistersPlan } from './schema.ts';

type Body = Omit<RegistersPlan, 'planId' | 'actions' | 'assumptions'>;

/** Names of steps, the same in the plan and in the journal. */
export const STEPS = {
  stop: (name: string) => `stop ${name}`,
  startAgain: (name: string) => `start ${name} again`,
  hold: 'hold the logs',
  awaitState: 'await the state',
  planAgain: 'plan again',
  storeFillers: 'store fillers',
  disable: 'disable the lost nodes',
  checkFeatures: 'check the features',
  freeze: 'freeze elections',
  checkMessages: 'check messages',
  checkInvocations: 'check invocations',
} as const;

/** An inspection writes registers too, so its steps need names of their own. */
export const INSPECTION_PREFIX = 'inspection: ';

export function hasFillers({ logs }: Pick<RegistersPlan, 'logs'>): boolean {
  return logs.some(({ fillers }) => fillers !== undefined);
}

/** Invocations can be left stuck only by lost records or lost deployments. */
export function checksInvocations(plan: Pick<RegistersPlan, 'logs' | 'unknowns'>): boolean {
  return hasFillers(plan) || plan.unknowns.some(({ mayBeMissing }) => mayBeMissing);
}

/**
 * A controller remembers whom it has made a leader, even if the election is frozen. So all survivors have to be down at once before
 * an inspection, unless setting their parts of the store aside has already seen to that.
 */
export function nodesToStopTogether({ nodes }: Pick<RegistersPlan, 'nodes'>): RegistersPlan['nodes'] {
  const survivors = nodes.filter(({ state }) => state !== 'silent');
  return survivors.every(({ setAside }) => setAside) ? [] : survivors;
}

/** The steps of an apply in their order, in words for the person who says yes. */
export function listActions(plan: Body): PlanAction[] {
  const { nodes, registers, guessedSequencers, guessedFeatures, frozenElections } = plan;
  const isInspected = plan.inspection !== undefined;
  const restarted = nodes.filter(
    ({ restart, setAside, state }) => restart || (isInspected && setAside && state !== 'silent'),
  );
  const fillers = plan.logs.reduce((sum, log) => sum + (log.fillers?.count ?? 0n), 0n);
  return [
    ...actionsIn({
      keep: `Look at everything again, continue only if the plan still holds, and keep all ${registers.length} registers in a file that only you can read.`,
    }),
    ...nodesToFlush(plan).map(({ name }) => ({
      step: `flush ${name}`,
      says: `Have ${name} write to its disk what its partitions have applied: it is restarted, and the records that they would read again may be lost.`,
    })),
    ...(isInspected ? listInspectionActions(plan) : []),
    ...actionsIn({
      [STEPS.storeFillers]:
        hasFillers(plan) &&
        `Store about ${fillers} records that have no effect after the ends of the shortened logs. They advance each partition's sequence numbers, so that other partitions do not drop its new messages as duplicates.`,
    }),
    ...(isInspected
      ? actionsIn({ fill: 'Write the registers that end the logs and let the partitions elect leaders.' })
      : listFillActions(plan)),
    ...restarted.map(({ name }) => ({
      step: `restart ${name} as written`,
      says: describeRestart(plan, name),
    })),
    ...actionsIn({
      [STEPS.disable]: isInspected && 'Disable the lost nodes in the nodes configuration.',
      'await the nodes': 'Wait until every node that answers has joined with these registers.',
      sequencers:
        guessedSequencers !== undefined &&
        `Ask the nodes that joined who wrote ${guessedSequencers.join(', ')}: not every record there is on enough nodes, and log-servers take the missing copies in the name of its sequencer only. If the guess is wrong, write the chains again and restart the nodes one after the other.`,
      verify:
        'Find the tail of every log, and call every partition as a client does: each answers again. A log that a failed reconfiguration left sealed gets a new segment.',
      [STEPS.checkFeatures]:
        guessedFeatures !== undefined &&
        'Compare the features with the invocations that the partitions have stored. If they differ, correct the features and restart the nodes one after the other.',
      [STEPS.freeze]:
        frozenElections !== undefined &&
        `Freeze the leader election of partition ${frozenElections.map(({ partitionId }) => partitionId).join(', ')} again. It is unfrozen until then, so that a leader can be elected.`,
      [STEPS.checkMessages]:
        hasFillers(plan) &&
        'Check that every partition accepts a message from each partition that was rolled back. If one does not, advance the sequence numbers further.',
      [STEPS.checkInvocations]:
        checksInvocations(plan) &&
        `${hasFillers(plan) ? 'Send the results of completed calls again to callers that still wait for them. ' : ''}List the invocations that can never finish.`,
    }),
  ];
}

function describeRestart({ stated, releasesHeldLogs }: Body, name: string): string {
  if (stated.lost !== undefined || releasesHeldLogs)
    return `Restart ${name}: its partitions continue with the logs as they are now.`;
  return `Restart ${name}: it leads a partition that answers no call. An outdated leader epoch is a possible cause, so the next leader gets a higher one.`;
}

function listInspectionActions(plan: Body): PlanAction[] {
  const partitions = plan.inspection?.partitions ?? [];
  const isProvisioned = plan.store.kind === 'builtin' && plan.store.state === 'lost';
  const inspection = [
    ...actionsIn({
      keep: 'Prepare registers under which the affected partitions elect no leader. They give up no node and no record.',
    }),
    ...listFillActions(plan).filter(({ step }) => step !== 'fill'),
    ...actionsIn({
      fill: isProvisioned
        ? 'Provision the store with the original nodes configuration, and write those registers.'
        : 'Write those registers.',
    }),
    ...nodesToStopTogether(plan).map(({ name }) => ({
      step: STEPS.stop(name),
      says: `Stop ${name}, so that none of its partitions leads.`,
    })),
    ...nodesToStopTogether(plan).map(({ name }) => ({
      step: STEPS.startAgain(name),
      says: `Start ${name}.`,
    })),
    ...actionsIn({
      [STEPS.hold]: 'Hold the affected logs with a temporary seal, so that their partitions can start.',
      [STEPS.awaitState]: `Wait until the surviving nodes show how far their partitions have come.${partitions.length > 0 ? ` Each of them looks for an old state or a snapshot of partition ${partitions.join(', ')}.` : ''}`,
    }),
  ];
  return [
    ...inspection.map(({ step, says }) => ({ step: `${INSPECTION_PREFIX}${step}`, says })),
    ...actionsIn({
      [STEPS.planAgain]:
        'Plan again with that state, and continue only if no more is lost than this plan says.',
    }),
  ];
}

function listFillActions(plan: Body): PlanAction[] {
  const { nodes, store, newEtcd } = plan;
  const writes = plan.registers.filter(({ action }) => action === 'write');
  if (store.kind === 'builtin' && store.state === 'lost') {
    const aside = nodes.filter(({ setAside }) => setAside);
    return [
      ...aside.map(({ name }) => ({
        step: `set aside ${name}`,
        says: `Stop ${name}, copy its part of the lost store, and take it out of its place.`,
      })),
      ...aside
        .filter(({ state }) => state !== 'silent')
        .map(({ name }) => ({ step: `start ${name}`, says: `Start ${name}: it waits for a store.` })),
      ...actionsIn({
        'await a node': 'Wait until a node asks to be provisioned.',
        fill: `Provision the store with the original nodes configuration, then write ${writes.length - 1} more registers.`,
      }),
    ];
  }
  const fill = writeText(plan, writes);
  if (newEtcd === undefined)
    return actionsIn({
      'every endpoint':
        store.kind === 'etcd' &&
        'Make sure that every address of the etcd answers, before anything depends on it.',
      fill,
    });
  return [
    ...stepsThatMake(newEtcd, actionsIn({ fill })),
    ...actionsIn({ [ETCD_STEPS.verify]: 'Ask every member, and prove that the registers can be written.' }),
  ];
}

/** Where nodes are given up: those that are left, each with partitions in its memory. */
export function nodesToFlush({
  nodes,
  stated,
}: Pick<RegistersPlan, 'nodes' | 'stated'>): RegistersPlan['nodes'] {
  return stated.lost === undefined ? [] : nodes.filter(({ state }) => state !== 'silent');
}

function writeText({ store, registers }: Body, writes: RegistersPlan['registers']): string {
  const keys = writes.map(({ key, version }) => `${key} (version ${version})`).join(', ');
  if (writes.length === 0) return 'Every register is right as it is.';
  if (registers.every(({ before }) => before === null))
    return `Write ${keys} into the empty store${store.kind === 'etcd' ? ', in one transaction' : ''}.`;
  const order =
    store.state === 'empty' ? ' The epochs come first, and the rest when live nodes have read them.' : '';
  return `Write ${keys}, each only over what was seen there.${order}`;
}
