import { isProvisioned, liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { awaitWaiting } from '../../../engines/restate/nodes/nodeControl.ts';
import { nodeStep, startNodeStep } from '../../../engines/restate/nodes/steps.ts';
import { assertAllReachable } from '../../../engines/restate/registers/fill.ts';
import type { Draft } from '../../../plans/plan.ts';
import { summarized } from '../../../plans/steps.ts';
import type { Step } from '../../../runs/step.ts';
import type { RegistersApplyInput } from './replan.ts';
import type { RegistersPlan } from './schema.ts';

type PrepareStep = Step<RegistersApplyInput>;

/** Prepares the metadata store to be filled. */
export function prepareStoreSteps(plan: Draft<RegistersPlan>): PrepareStep[] {
  if (plan.store.kind === 'etcd') return [CHECK_ENDPOINTS];
  if (isProvisioned(plan)) return replaceLostStoreSteps(plan);
  return [];
}

/** A node that cannot reach one of the addresses of its etcd stops, and loses its cache. */
const CHECK_ENDPOINTS: PrepareStep = {
  name: 'every endpoint',
  summary: false,
  describe: 'Check that every etcd address is reachable before anything depends on it.',
  run: ({ cluster }) => assertAllReachable(cluster.registers),
};

/**
 * Moves the surviving nodes' parts of a lost built-in store aside, because a store that is revived from one of
 * them would be a second control plane.
 */
function replaceLostStoreSteps(plan: Draft<RegistersPlan>): PrepareStep[] {
  const moved = plan.nodes.filter(({ setAside }) => setAside).map(({ name }) => name);
  const restarted = liveNodes(plan).filter(({ setAside }) => setAside);
  const hasLostNodes = plan.stated.lost !== undefined;
  const restart = [
    ...moved.map((name) => setAsideStep(name, hasLostNodes)),
    ...restarted.map(({ name }) =>
      startNodeStep(name, `Start ${name}, which then waits for a metadata store.`),
    ),
  ];
  return [
    ...summarized(`Restart ${moved.join(', ')} with the remains of the lost store moved aside.`, restart),
    {
      name: 'await a node',
      summary: false,
      describe: 'Wait until a node asks to be provisioned.',
      run: (input) => awaitWaiting(input, restarted),
    },
  ];
}

function setAsideStep(name: string, hasLostNodes: boolean): PrepareStep {
  return nodeStep(
    name,
    `set aside ${name}`,
    `Stop ${name}, copy its part of the lost store, and move that part aside.`,
    async (processControl, node, runId) => {
      // If nodes are lost, no other node has a copy of this node's state, so this node must shut down cleanly.
      await processControl.stop(node, hasLostNodes ? 'in order' : 'at once');
      await processControl.setMetadataAside(node, runId);
    },
  );
}
