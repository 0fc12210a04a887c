import { DrError } from '../../../core/errors.ts';
import type { NodePlace } from '../../../engines/restate/Cluster.ts';
import { placeOf } from '../../../engines/restate/nodeControl.ts';
import { hasFillers, STEPS } from './actions.ts';
import { type KeptInput, lookAgainAndKeep, type RegistersApplyInput } from './again.ts';
import { awaitWaiting, fillStore, mustAnswerEverywhere, replaceEpochsOfNodes } from './fill.ts';
import { storeFillers } from './messages.ts';
import { keptStepSchema } from './schema.ts';

interface WriteInput extends KeptInput {
  /** The key of a register that the caller writes later. */
  readonly postponed?: string;
}

/** Makes the metadata store ready, and writes the kept registers into it. Returns the plan that was written. */
export async function writeRegisters(input: WriteInput): Promise<KeptInput> {
  const { journal, parts, plan } = input;
  if (plan.store.kind === 'builtin' && plan.store.state === 'lost') {
    await setAside(input);
    const places = placesToStart(input);
    for (const place of places) await journal.step(`start ${place.name}`, () => parts.hands.start(place));
    await journal.step('await a node', () => awaitWaiting(input, places));
  } else if (plan.store.kind === 'etcd') {
    await journal.step('every endpoint', () => mustAnswerEverywhere(parts.cluster.registers));
  }
  return await fillAsItIsNow(input);
}

async function setAside({ plan, parts, journal }: RegistersApplyInput): Promise<void> {
  for (const node of plan.nodes.filter((one) => one.setAside)) {
    const place = placeOf(parts.hands.places, node.name);
    await journal.step(`set aside ${node.name}`, async () => {
      // If nodes are lost, no other node has this one's state, so it must shut down cleanly.
      await parts.hands.stop(place, plan.stated.lost === undefined ? 'at once' : 'in order');
      await parts.hands.setMetadataAside(place, journal.runId);
    });
  }
}

/** Those that were stopped here. A node that was silent before was not, and stays as it is. */
function placesToStart({ plan, parts }: RegistersApplyInput): NodePlace[] {
  return plan.nodes
    .filter((node) => node.setAside && node.state !== 'silent')
    .map(({ name }) => placeOf(parts.hands.places, name));
}

/** How often registers that others write meanwhile may make it look again. */
const TURNS = 5;

/**
 * Fills the store. If a node wrote a register after the last look, everything is looked at again, and what is right now is
 * written: a leader that extends its log must not end a recovery half-way. Answers what was written.
 */
export async function fillAsItIsNow(input: WriteInput): Promise<KeptInput> {
  const { journal, keep, parts, clock } = input;
  let now: KeptInput = input;
  for (let turn = 1; ; turn += 1) {
    const { plan, keptAs } = now;
    const suffix = turn === 1 ? '' : ` ${turn}`;
    if (hasFillers(plan)) await journal.step(`${STEPS.storeFillers}${suffix}`, () => storeFillers(now));
    try {
      await journal.step(`fill${suffix}`, async () => {
        const values = new Map([...(await keep.load(keptAs))].filter(([key]) => key !== input.postponed));
        const filling = { plan, values, clock };
        await replaceEpochsOfNodes(parts.cluster, filling);
        await fillStore(parts.cluster.registers, filling);
      });
      return now;
    } catch (error) {
      if (!(error instanceof DrError && error.code === 'E_REGISTER_TAKEN') || turn === TURNS) throw error;
      const looked = now;
      const kept = await journal.step(
        `keep ${turn + 1}`,
        () => lookAgainAndKeep(looked, 'Some registers were written; each is right by itself.'),
        keptStepSchema.parse,
      );
      now = { ...input, ...kept };
    }
  }
}
