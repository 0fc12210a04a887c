import { largest } from '../../../core/compare.ts';
import type { ReplicaLook } from '../../../core/restate/evidence.ts';
import type { Chains } from '../../../core/restate/values.ts';
import { decodeSet, observeLoglets } from '../../../engines/restate/look.ts';
import { placeOf } from '../../../engines/restate/nodeControl.ts';
import { holdLogs, rereadEpochs } from '../../../engines/restate/patch.ts';
import type { Journal } from '../../../plans/runs/journal.ts';
import { INSPECTION_PREFIX, nodesToStopTogether, STEPS } from './actions.ts';
import { type KeptInput, type KeptPlan, lookAgainAndKeep } from './again.ts';
import { awaitJoined } from './fill.ts';
import { keptStepSchema } from './schema.ts';
import { writeRegisters } from './write.ts';

/**
 * Brings the cluster up with its shortened logs held (see `core/restate/inspection.ts`), waits until the surviving workers show the
 * state that they have, and plans again. The new plan gives up no more than the reviewed one.
 */
export async function inspectAndPlanAgain(input: KeptInput): Promise<KeptPlan> {
  const { clock, extra, plan } = input;
  const journal = withPrefix(input.journal, INSPECTION_PREFIX);
  const holding = { ...input, journal, extra: { ...extra, isInspection: true } };
  const kept = await journal.step('keep', () => lookAgainAndKeep(holding), keptStepSchema.parse);
  const written = await writeRegisters({ ...holding, ...kept });
  const { hands } = input.parts;
  const places = nodesToStopTogether(written.plan).map(({ name }) => placeOf(hands.places, name));
  for (const place of places) await journal.step(STEPS.stop(place.name), () => hands.stop(place, 'in order'));
  for (const place of places) await journal.step(STEPS.startAgain(place.name), () => hands.start(place));
  await journal.step(STEPS.hold, async () => {
    await awaitJoined(written);
    await holdLogs(written, written.plan.inspection?.heldLogs ?? []);
  });
  await journal.step(STEPS.awaitState, () => awaitState(written));
  return await input.journal.step(
    STEPS.planAgain,
    () => {
      // The final registers must be above those of the inspection, and must not run ahead of the clock.
      const stated = { ...plan.stated, plannedAt: Math.floor(clock.now() / 1_000) };
      const reviewed = { ...plan, stated, store: { kind: plan.store.kind, state: 'serves' as const } };
      return lookAgainAndKeep(
        { ...input, plan: reviewed, extra: { ...extra, stated } },
        'The metadata store serves, and no record was given up. The logs are held until `vlog-dr rebuild-metastore` is applied again.',
      );
    },
    keptStepSchema.parse,
  );
}

function withPrefix(journal: Journal, prefix: string): Journal {
  const step = (name: string, ...rest: unknown[]): unknown =>
    Reflect.apply(journal.step, journal, [`${prefix}${name}`, ...rest]);
  return { runId: journal.runId, report: () => journal.report(), step: step as Journal['step'] };
}

/** A worker may have to download a snapshot first. A partition that keeps failing never shows a state. */
const STATE_MS = 5 * 60_000;
const POLL_MS = 250;

async function awaitState(input: KeptInput): Promise<void> {
  const { parts, clock, keep, keptAs } = input;
  const { cluster } = parts;
  const { epochs, chains } = decodeSet('store', 'the run', await keep.load(keptAs)).set;
  // A worker whose state is below the trim point shows it for a moment, and then replaces it with a snapshot.
  const trimmed =
    (await cluster.snapshotRepository()) === 'none' ? undefined : await findTrimPoints(input, chains);
  const isFinal = ({ partitionId, replay, appliedLsn, broken }: ReplicaLook): boolean =>
    broken !== undefined || (replay !== 'starting' && appliedLsn >= (trimmed?.get(partitionId) ?? 0n));
  const deadline = clock.now() + STATE_MS;
  for (;;) {
    const shown = ((await cluster.replicas()) ?? []).filter(isFinal);
    const isShown = epochs.every(({ partitionId, replicaSet }) =>
      replicaSet.every((id) => shown.some((one) => one.partitionId === partitionId && one.node.id === id)),
    );
    if (isShown || clock.now() > deadline) return;
    await rereadEpochs(cluster);
    await clock.sleep(POLL_MS);
  }
}

/** The last trimmed LSN of each log. */
async function findTrimPoints(
  { parts, plan }: KeptInput,
  chains: Chains | undefined,
): Promise<Map<number, bigint>> {
  const logs = [...(chains?.logs ?? [])].map(([logId, segments]) => ({
    logId,
    start: segments[0]?.base ?? 1n,
    loglets: segments.filter((segment) => segment.kind === 'replicated'),
  }));
  const known = logs.flatMap(({ loglets }) => loglets.map(({ logletId }) => logletId));
  const addresses = plan.nodes.filter(({ state }) => state !== 'silent').map(({ address }) => address);
  const copies = [
    ...(await observeLoglets(parts.cluster, addresses, { known, isWhole: false })).values(),
  ].flat();
  const trimmed = copies.filter(({ trimPoint }) => trimPoint > 0n);
  return new Map(
    logs.map(({ logId, start, loglets }) => {
      const points = loglets.flatMap(({ logletId, base }) =>
        trimmed.filter((copy) => copy.logletId === logletId).map(({ trimPoint }) => base + trimPoint - 1n),
      );
      return [logId, points.reduce(largest, start - 1n)];
    }),
  );
}
