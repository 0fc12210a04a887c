import type { NodeControl, NodeLocation } from '../engines/restate/cluster.ts';
import { locateNode } from '../engines/restate/nodes/nodeControl.ts';
import type { RestateDeps } from '../engines/restate/observe/observe.ts';
import type { Journal } from './runs/journal.ts';
import type { Step } from './steps.ts';

type NodeStep = Step<{ readonly deps: RestateDeps; readonly journal: Journal }>;

/** A step that stops, starts or changes one Restate node. */
export function nodeStep(
  node: string,
  name: string,
  describe: string,
  act: (processControl: NodeControl, node: NodeLocation, runId: string) => Promise<void>,
): NodeStep {
  return {
    name,
    describe,
    run: ({ deps: { processControl }, journal }) =>
      act(processControl, locateNode(processControl.locations, node), journal.runId),
  };
}

export function stopNodeStep(node: string, describe: string, how: 'at once' | 'in order'): NodeStep {
  return nodeStep(node, `stop ${node}`, describe, (control, location) => control.stop(location, how));
}

export function startNodeStep(node: string, describe: string, name = `start ${node}`): NodeStep {
  return nodeStep(node, name, describe, (control, location) => control.start(location));
}
