import type { NodeControl, NodeLocation } from '../engines/restate/cluster.ts';
import { locateNode } from '../engines/restate/nodes/nodeControl.ts';
import type { RestateDeps } from '../engines/restate/observe/observe.ts';
import type { Journal } from './runs/journal.ts';
import type { Step } from './steps.ts';

/** A step that stops, starts or changes one Restate node. */
export function nodeStep(
  node: string,
  name: string,
  describe: string,
  act: (processControl: NodeControl, node: NodeLocation, runId: string) => Promise<void>,
): Step<{ readonly deps: RestateDeps; readonly journal: Journal }> {
  return {
    name,
    describe,
    run: ({ deps: { processControl }, journal }) =>
      act(processControl, locateNode(processControl.locations, node), journal.runId),
  };
}
