import { z } from 'zod';
import { DrError } from '../../../core/errors.ts';
import type { NodeEvidence, NodeIdent } from '../../../core/restate/evidence.ts';
import { describeStore } from '../../../core/restate/nodes/storeInUse.ts';
import { sameAddress } from '../../../core/restate/rebuild/setEvidence.ts';
import { inflect, listed } from '../../../core/text.ts';
import type { Reporter } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { NodeControl, NodeLocation } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { detectStoreKind } from './storeKind.ts';

/** Finds the location of a node that must be stopped and started. */
export function locateNode(locations: readonly NodeLocation[], name: string): NodeLocation {
  const node = locations.find((one) => one.name === name);
  if (node !== undefined) return node;
  throw new DrError('E_CONFIG', {
    message:
      `Node ${name} must be restarted, but the configuration does not list it. ` +
      'The node was not changed.',
    hint: 'Add it to `nodes`, with its name, address and dataDir, and plan again.',
  });
}

export async function restartNode(processControl: NodeControl, name: string): Promise<void> {
  const node = locateNode(processControl.locations, name);
  await processControl.stop(node, 'in order');
  await processControl.start(node);
}

/** Nodes poll for metadata every ten seconds, and open their stores before they answer. */
const JOINING = { forMs: 120_000, everyMs: 100 };

/** By then, a node that waits for its store has looked there twice. */
const WARN_AFTER_MS = 20_000;

/** Polls the nodes until `isDone` accepts their answers or the time is up, and returns the last answers. */
export function pollNodes(
  { cluster, clock }: RestateContext,
  isDone: (nodes: readonly NodeEvidence[]) => boolean,
): Promise<readonly NodeEvidence[]> {
  return pollUntil(clock, JOINING, () => cluster.observe(), isDone);
}

/** The identity reported by the node at `address`; `undefined` if it did not answer. */
export function identAt(nodes: readonly NodeEvidence[], address: string): NodeIdent | undefined {
  const answer = nodes.find((node) => sameAddress(node.address, address))?.answer;
  return answer?.kind === 'answered' ? answer.ident : undefined;
}

/**
 * Waits until each expected node has joined and `isCurrent` accepts its register versions. Returns the names
 * of those that did not.
 */
export async function awaitNodesJoined(
  context: RestateContext & { readonly reporter?: Reporter | undefined },
  expected: readonly NodeLocation[],
  isCurrent: (versions: NodeIdent['versions']) => boolean,
): Promise<string[]> {
  const findMissing = (nodes: readonly NodeEvidence[]) =>
    expected.flatMap(({ name, address }) => {
      const ident = identAt(nodes, address);
      return ident?.node !== undefined && isCurrent(ident.versions) ? [] : [name];
    });
  let warnAt = context.clock.now() + WARN_AFTER_MS;
  const haveJoined = (nodes: readonly NodeEvidence[]): boolean => {
    const waiting = expected.filter(({ address }) => {
      const ident = identAt(nodes, address);
      return ident !== undefined && ident.node === undefined;
    });
    if (waiting.length > 0 && context.clock.now() >= warnAt) {
      context.reporter?.warn(describeWaiting(context, waiting));
      warnAt = Infinity;
    }
    return findMissing(nodes).length === 0;
  };
  return findMissing(await pollNodes(context, haveJoined));
}

/** A node reports its settings only after it has joined, so the operator must compare them. */
function describeWaiting(
  { cluster: { registers } }: RestateContext,
  waiting: readonly NodeLocation[],
): string {
  const store = describeStore({
    kind: detectStoreKind(registers),
    endpoints: registers.description.endpoints,
  });
  return (
    `${listed(waiting.map(({ name }) => name))} ${inflect(waiting.length, 'has', 'have')} not joined the cluster yet, ` +
    `and may be using another metadata store than ${store}. Check \`metadata-client\` in the settings of Restate. ` +
    'If that setting is wrong, correct it and restart the node. If `metaStore` in the configuration of vlog-dr is ' +
    'wrong, interrupt this command, correct it, and run the command again.'
  );
}

/** A node that keeps exiting has another problem, which the wait for the nodes reports. */
const STARTS = 3;

/** Waits until these nodes are up, and starts each one that exits on the way. */
export async function startExited(context: RestateContext, expected: readonly NodeLocation[]): Promise<void> {
  const { processControl } = context;
  const findExited = (nodes: readonly NodeEvidence[]) =>
    expected.filter(({ address }) => identAt(nodes, address) === undefined);
  const areUp = (nodes: readonly NodeEvidence[]) =>
    expected.every(({ address }) => identAt(nodes, address)?.status === 'ALIVE');
  for (let starts = 0; starts < STARTS; starts += 1) {
    const exited = findExited(
      await pollNodes(context, (nodes) => areUp(nodes) || findExited(nodes).length > 0),
    );
    if (exited.length === 0) return;
    for (const { name } of exited) await processControl.start(locateNode(processControl.locations, name));
  }
}

export const missingStepSchema = z.array(z.string());

/**
 * Waits until every started node, and at least one node overall, is waiting for a store to be provisioned.
 * After the timeout, one waiting node is enough to continue.
 */
export async function awaitWaiting(
  input: RestateContext,
  named: readonly { readonly name: string }[],
): Promise<void> {
  const started = named.map(({ name }) => locateNode(input.processControl.locations, name));
  const isWaiting = (nodes: readonly NodeEvidence[], { address }: { readonly address: string }) =>
    identAt(nodes, address)?.metadataServer === 'AWAITING_PROVISIONING';
  const isAnyWaiting = (nodes: readonly NodeEvidence[]) => nodes.some((node) => isWaiting(nodes, node));
  const areAllWaiting = (nodes: readonly NodeEvidence[]) =>
    isAnyWaiting(nodes) && started.every((node) => isWaiting(nodes, node));
  if (isAnyWaiting(await pollNodes(input, areAllWaiting))) return;
  throw new DrError('E_UNREACHABLE', {
    message:
      'No node is waiting for a metadata store to be provisioned. ' +
      'The surviving nodes’ copies of the old store were moved aside, and nothing has been written yet.',
    hint: 'Start a node with the metadata-server role, then resume the run.',
  });
}
