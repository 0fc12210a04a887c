import { omitUndefined } from '../../../core/compare.ts';
import type { Journal } from '../../../runs/journal.ts';
import type { Step } from '../../../runs/step.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import { locateNode } from './nodeControl.ts';

type NodeStep = Step<{ readonly processControl: NodeControl; readonly journal: Journal }>;

/** A configured node by name, or a node with the address and the directory that a plan has found for it. */
type StepNode = string | Pick<NodeLocation, 'name' | 'address' | 'dataDir'>;

export function findLocation({ locations }: NodeControl, node: StepNode): NodeLocation {
  if (typeof node === 'string') return locateNode(locations, node);
  const { name, address, dataDir } = node;
  return { ...omitUndefined({ dataDir }), ...locations.find((one) => one.name === name), name, address };
}

const nameOf = (node: StepNode): string => (typeof node === 'string' ? node : node.name);

/** A step that stops, starts or changes one Restate node. */
export function nodeStep(
  node: StepNode,
  name: string,
  describe: string,
  act: (processControl: NodeControl, node: NodeLocation, runId: string) => Promise<void>,
): NodeStep {
  return {
    name,
    describe,
    run: ({ processControl, journal }) =>
      act(processControl, findLocation(processControl, node), journal.runId),
  };
}

export function stopNodeStep(node: StepNode, describe: string, how: 'at once' | 'in order'): NodeStep {
  return nodeStep(node, `stop ${nameOf(node)}`, describe, (control, location) => control.stop(location, how));
}

export function startNodeStep(node: StepNode, describe: string, name = `start ${nameOf(node)}`): NodeStep {
  return nodeStep(node, name, describe, (control, location) => control.start(location));
}

export function setDataAsideStep(node: StepNode, describe: string, walDir?: string | null): NodeStep {
  const name = `set aside the data of ${nameOf(node)}`;
  return nodeStep(node, name, describe, (control, location, runId) =>
    control.setDataAside(location, runId, walDir),
  );
}
