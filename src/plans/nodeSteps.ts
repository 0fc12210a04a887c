import type { NodeHands, NodePlace } from '../engines/restate/Cluster.ts';
import { placeOf } from '../engines/restate/nodeControl.ts';
import type { RestateParts } from '../engines/restate/observe.ts';
import type { Journal } from './runs/journal.ts';
import type { Step } from './steps.ts';

/** A step that stops, starts or changes one Restate node. */
export function nodeStep(
  node: string,
  name: string,
  describe: string,
  act: (hands: NodeHands, place: NodePlace, runId: string) => Promise<void>,
): Step<{ readonly parts: RestateParts; readonly journal: Journal }> {
  return {
    name,
    describe,
    run: ({ parts: { hands }, journal }) => act(hands, placeOf(hands.places, node), journal.runId),
  };
}
