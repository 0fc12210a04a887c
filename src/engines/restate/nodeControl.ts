import { z } from 'zod';
import { DrError } from '../../core/errors.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import type { NodeHands, NodePlace } from './Cluster.ts';
import type { RestateContext } from './observe.ts';

/** Where a node is that must be stopped and started. */
export function placeOf(places: readonly NodePlace[], name: string): NodePlace {
  const place = places.find((one) => one.name === name);
  if (place !== undefined) return place;
  throw new DrError('E_CONFIG', {
    message: `Node ${name} must be stopped and started, and the configuration does not say where it is. It was left alone.`,
    hint: 'Add it to `nodes`, with its name, address and dataDir, and plan again.',
  });
}

export async function restartNode(hands: NodeHands, name: string): Promise<void> {
  const place = placeOf(hands.places, name);
  await hands.stop(place, 'in order');
  await hands.start(place);
}

/** Nodes poll for metadata every ten seconds, and open their stores before they answer. */
const JOIN_MS = 120_000;

const LOOK_AGAIN_MS = 100;

/** Until the nodes, as they answer now, are as wanted. Answers whether they came to be. */
export async function until(
  { parts, clock }: RestateContext,
  isDone: (nodes: readonly NodeEvidence[]) => boolean,
): Promise<boolean> {
  const deadline = clock.now() + JOIN_MS;
  for (;;) {
    if (isDone(await parts.cluster.look())) return true;
    if (clock.now() > deadline) return false;
    await clock.sleep(LOOK_AGAIN_MS);
  }
}

export const missingStepSchema = z.array(z.string());
