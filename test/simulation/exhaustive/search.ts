import { countZones, type Durability } from '../../../src/core/durability.ts';
import { DisasterJudge } from './disasters.ts';
import { SERVER_EDITS } from './edits.ts';
import {
  activate,
  append,
  createLog,
  has,
  reconfigure,
  replaceDisks,
  type Servers,
  type State,
  trim,
} from './model.ts';

export interface Bounds {
  readonly servers: number;
  readonly reconfigurations: number;
  readonly faults: number;
  /**
   * The number of edits of the configuration before the disaster. If it is set, the servers are in two zones,
   * and the operator also edits the configuration after the disaster.
   */
  readonly edits?: number;
  readonly durability: Durability;
  /** The size of the first nodeset, and at first also the smallest that the rules allow. */
  readonly nodesetSize: number;
}

export interface SearchResult {
  readonly states: number;
  readonly verdicts: number;
  readonly proven: number;
  /** The wrongly proven history with the fewest events, as one sentence for each event. */
  readonly counterexample?: readonly string[];
}

interface Node {
  readonly state: State;
  readonly events: readonly string[];
  readonly faults: number;
  /** The smallest nodeset that the configuration allows now. It is lowered by one at most once. */
  readonly minNodesetSize: number;
  /** The number of zones that the configuration requires now. */
  readonly minZones: number;
  readonly edits: number;
  readonly isTrimmed: boolean;
  /** The renamings of the servers that leave the history so far unchanged. */
  readonly symmetries: readonly Renaming[];
}

/** Maps each set of servers to the renamed set. */
type Renaming = readonly Servers[];

/**
 * Visits every history within the bounds, and judges the rebuild after every possible disaster at each step.
 *
 * A history is a sequence of rounds, each with one reconfiguration. Each of the following counts as one
 * fault, however many servers it strikes: an append that some members miss, restoring an earlier register,
 * replacing disks after that, an outage during the round, and a client that dies before the activation. A
 * history may also have one trim, one change of the smallest nodeset, and edits before any round. Histories
 * that differ only in the names of the servers are visited once.
 */
export function search(bounds: Bounds): SearchResult {
  const judge = new DisasterJudge(bounds.edits !== undefined);
  let states = 0;
  let counterexample: readonly string[] | undefined;
  const visit = (node: Node, rounds: number): void => {
    if (counterexample !== undefined && node.events.length + 1 >= counterexample.length) return;
    states += 1;
    const wrong = judge.findWrongProof(node.state);
    if (wrong !== undefined) counterexample = [...node.events, wrong];
    else if (rounds > 0) for (const next of playRound(node, bounds)) visit(next, rounds - 1);
  };
  for (const start of listStarts(bounds)) visit(start, bounds.reconfigurations);
  return {
    states,
    verdicts: judge.verdicts,
    proven: judge.proven,
    ...(counterexample && { counterexample }),
  };
}

/** With edits, any servers may be in the second zone, and one server may not have been added yet. */
function* listStarts(bounds: Bounds): Iterable<Node> {
  const { servers, durability, nodesetSize, edits } = bounds;
  const nodeset = 2 ** nodesetSize - 1;
  const rules = { minNodesetSize: nodesetSize, minZones: edits === undefined ? 0 : 2 };
  const create = (elsewhere: Servers, absent: Servers) =>
    createLog(servers, { nodeset, durability, ...rules }, { elsewhere, absent });
  const plain: Node = {
    ...rules,
    state: create(0, 0),
    events: [`The log starts in A on ${names(nodeset)}.`],
    faults: 0,
    edits: 0,
    isTrimmed: false,
    symmetries: listRenamings(servers).filter((renaming) => renaming[nodeset] === nodeset),
  };
  if (edits === undefined) return yield plain;
  // The two zones are symmetric too, so the second one is never the larger.
  const spansZones = (elsewhere: Servers) =>
    ![0, nodeset].includes(elsewhere & nodeset) && listIndexes(elsewhere).length <= servers / 2;
  const isSpare = (absent: Servers) => (absent & nodeset) === 0 && listIndexes(absent).length <= 1;
  for (const [elsewhere, zoned] of chooseServers(plain, bounds, { isFault: false, filter: spansZones }))
    for (const [absent, node] of chooseServers(zoned, bounds, { isFault: false, filter: isSpare })) {
      const event = `In the second zone: ${names(elsewhere)}. Not configured: ${names(absent) || 'none'}.`;
      yield tell({ ...node, state: create(elsewhere, absent) }, event);
    }
}

function* playRound(start: Node, bounds: Bounds): Iterable<Node> {
  // A missed append changes only the tails, which no edit affects.
  for (const appended of bounds.edits === undefined ? withMissedAppend(start, bounds) : [start])
    for (const restored of withOlderRegister(appended, bounds))
      for (const edited of withEdits(restored, bounds))
        for (const configured of withLooserRule(edited, bounds)) yield* withOutage(configured, bounds);
}

function* withOutage(start: Node, bounds: Bounds): Iterable<Node> {
  const { absent } = start.state;
  const filter = (down: Servers) => (down & absent) === 0;
  for (const [down, node] of chooseServers(start, bounds, { isFault: true, filter }))
    yield* withSuccessor(
      down === 0 ? node : tell(node, `Down for this round: ${names(down)}.`),
      down | absent,
      bounds,
    );
}

function* withEdits(start: Node, bounds: Bounds): Iterable<Node> {
  yield start;
  if (start.edits === (bounds.edits ?? 0)) return;
  const edits = start.edits + 1;
  const minZones = 2 - start.minZones;
  const event = `The configuration now requires ${minZones} zones.`;
  yield* withEdits(tell({ ...start, edits, minZones }, event), bounds);
  const filter = (servers: Servers) => listIndexes(servers).length === 1;
  for (const [server, node] of chooseServers(start, bounds, { isFault: false, filter }))
    for (const edit of SERVER_EDITS) {
      const at = Math.log2(server);
      const disk = node.state.disks[at];
      const edited = disk && edit(node.state, at, disk);
      if (edited) yield* withEdits(tell({ ...node, edits, state: edited[1] }, edited[0]), bounds);
    }
}

function* withMissedAppend(start: Node, bounds: Bounds): Iterable<Node> {
  const members = start.state.chain.segments.at(-1)?.nodeset.map(({ storeId }) => storeId) ?? [];
  const isMember = (down: Servers) =>
    start.state.disks.every(({ storeId }, at) => !has(down, at) || members.includes(storeId));
  for (const [down, node] of chooseServers(start, bounds, { isFault: true, filter: isMember })) {
    const state = down === 0 ? undefined : append(node.state, down, 4n);
    if (down === 0) yield node;
    else if (state !== undefined) yield tell({ ...node, state }, `An append does not reach ${names(down)}.`);
  }
}

function* withOlderRegister(node: Node, bounds: Bounds): Iterable<Node> {
  yield node;
  if (node.faults === bounds.faults) return;
  for (const chain of new Set(node.state.earlier)) {
    const restored = { ...node, state: { ...node.state, chain }, faults: node.faults + 1 };
    const event = `The register that ends with ${chain.segments.at(-1)?.logletId} is restored.`;
    yield* withNewDisks(tell(restored, event), bounds);
  }
}

function* withNewDisks(start: Node, bounds: Bounds): Iterable<Node> {
  for (const [replaced, node] of chooseServers(start, bounds, { isFault: true }))
    yield replaced === 0
      ? node
      : tell({ ...node, state: replaceDisks(node.state, replaced) }, `New disks: ${names(replaced)}.`);
}

/** In a search with edits, this change counts as one of them. */
function* withLooserRule(node: Node, { nodesetSize, edits }: Bounds): Iterable<Node> {
  yield node;
  if (node.minNodesetSize !== nodesetSize || node.edits === edits) return;
  const minNodesetSize = nodesetSize - 1;
  const loosened = { ...node, minNodesetSize, edits: node.edits + Number(edits !== undefined) };
  yield tell(loosened, `The configuration now allows a nodeset of ${minNodesetSize}.`);
}

function* withSuccessor(start: Node, down: Servers, bounds: Bounds): Iterable<Node> {
  const [rule] = start.state.chain.nextRules;
  const filter = (nodeset: Servers) =>
    (nodeset & down) === 0 &&
    listIndexes(nodeset).length === rule?.minNodesetSize &&
    countZones(start.state.disks.filter((_, at) => has(nodeset, at))) >= rule.minZones;
  for (const [nodeset, node] of chooseServers(start, bounds, { isFault: false, filter })) {
    const { minNodesetSize, minZones } = node;
    const placement = { nodeset, durability: bounds.durability, minNodesetSize, minZones };
    const state = reconfigure(node.state, down, placement);
    if (state === undefined) return;
    const how = state.chain.segments.at(-2)?.loss === undefined ? '' : ' with --accept-loss';
    const moved = `The log moves to ${state.descriptors.at(-1)?.logletId} on ${names(nodeset)}${how}.`;
    const active = tell({ ...node, state: activate(state, down) }, moved);
    yield active;
    if (!node.isTrimmed)
      yield tell(
        { ...active, state: trim(active.state, down), isTrimmed: true },
        'The log is trimmed to that loglet.',
      );
    if (node.faults < bounds.faults)
      yield tell(
        tell({ ...node, state, faults: node.faults + 1 }, moved),
        'The client dies before the activation.',
      );
  }
}

/** Yields one set of servers from each class of symmetric sets. A fault that strikes no server is free. */
function* chooseServers(
  node: Node,
  { servers, faults }: Bounds,
  {
    isFault,
    filter = () => true,
  }: { readonly isFault: boolean; readonly filter?: (servers: Servers) => boolean },
): Iterable<[Servers, Node]> {
  const sets = isFault && node.faults === faults ? 1 : 2 ** servers;
  for (let chosen = 0; chosen < sets; chosen += 1) {
    if (!filter(chosen) || node.symmetries.some((renaming) => (renaming[chosen] ?? chosen) < chosen))
      continue;
    const symmetries = node.symmetries.filter((renaming) => renaming[chosen] === chosen);
    yield [chosen, { ...node, symmetries, faults: node.faults + Number(isFault && chosen !== 0) }];
  }
}

function listRenamings(servers: number): Renaming[] {
  const permute = (left: readonly number[]): number[][] =>
    left.length === 0
      ? [[]]
      : left.flatMap((one) => permute(left.filter((other) => other !== one)).map((rest) => [one, ...rest]));
  return permute(listIndexes(2 ** servers - 1)).map((to) =>
    Array.from({ length: 2 ** servers }, (_, set) =>
      listIndexes(set).reduce((sum, at) => sum + 2 ** (to[at] ?? at), 0),
    ),
  );
}

function listIndexes(servers: Servers): number[] {
  return Array.from({ length: 32 - Math.clz32(servers) }, (_, at) => at).filter((at) => has(servers, at));
}

function names(servers: Servers): string {
  return listIndexes(servers)
    .map((at) => `s${at + 1}`)
    .join(', ');
}

function tell(node: Node, event: string): Node {
  return { ...node, events: [...node.events, event] };
}
