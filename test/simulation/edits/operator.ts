import type { Durability, Location } from '../../../src/core/durability.ts';
import type { ServerId } from '../../../src/core/ids.ts';
import { admit, chore } from '../chores.ts';
import { start, wipe } from '../faults.ts';
import type { Rng } from '../sim/rng.ts';
import type { World } from '../sim/world.ts';

/** The edits that an operator makes to the configuration, and the changes to the servers that go with them. */
type Edit = (world: World, rng: Rng) => Promise<void> | void;

const MOST_SERVERS = 10;
const FEWEST_CONFIGURED = 3;

export async function editConfiguration(world: World, rng: Rng): Promise<void> {
  await rng.pick<Edit>([add, add, remove, rename, relocate, relocate, changePolicy])(world, rng);
}

export function drawLocation({ scenario }: World, rng: Rng): Location {
  return `r1/z${rng.between(1, scenario.zones + 1)}`;
}

async function add(world: World, rng: Rng): Promise<void> {
  if (world.servers.size >= MOST_SERVERS) return;
  const id = world.addServer();
  moveTo(world, id, drawLocation(world, rng));
  tell(world, `${id} is added in ${world.configured.get(id)}`);
  await admitByCommand(world, id);
}

/** The server may keep running, but no new client knows its address. */
function remove(world: World, rng: Rng): void {
  if (world.configured.size <= FEWEST_CONFIGURED) return;
  const id = rng.pick([...world.configured.keys()]);
  tell(world, `${id} is removed`);
  world.configured.delete(id);
}

/** A store keeps its server id for life, so a renamed server starts with a new disk. */
async function rename(world: World, rng: Rng): Promise<void> {
  if (world.servers.size >= MOST_SERVERS) return;
  const [before, location] = rng.pick([...world.configured]);
  world.configured.delete(before);
  world.destroyed.add(before);
  world.wipe(before);
  const id = world.addServer();
  moveTo(world, id, location);
  tell(world, `${before} is renamed to ${id}`);
  await admitByCommand(world, id);
}

/** The configuration and the server each have a location, and the operator may change only one of them. */
export function relocate(world: World, rng: Rng, id = rng.pick([...world.configured.keys()])): void {
  const before = world.configured.get(id) ?? '';
  const location = drawLocation(world, rng);
  const where = rng.pick(['both', 'both', 'the configuration', 'the server'] as const);
  tell(world, `${id} is relocated to ${location}, in ${where}`);
  if (where !== 'the configuration') moveTo(world, id, location);
  world.configured.set(id, where === 'the server' ? before : location);
}

export function changePolicy(world: World, rng: Rng): void {
  const nodesetSize = rng.pick([1, 2, 2, 3, 3, 3]);
  const spread = Math.min(2, nodesetSize);
  const durability = rng.pick<Durability>([
    { kind: 'all' },
    { kind: 'all' },
    { kind: 'all' },
    { kind: 'majority' },
    { kind: 'spread', zones: spread, copies: spread },
    { kind: 'any-of', quorums: [rng.some([...world.configured.keys()], nodesetSize)] },
  ]);
  const minNodesetSize = rng.chance(0.7) ? nodesetSize : spread;
  const rule = { durability, minNodesetSize, minZones: rng.chance(0.6) ? spread : 0 };
  world.editedPolicy = { durability, nodesetSize };
  world.rules = [rule];
  tell(world, `the policy is ${JSON.stringify({ nodesetSize, ...rule })}`);
}

/** Gives a server a new disk, perhaps in another zone. */
export async function replaceDisk(world: World, rng: Rng): Promise<void> {
  const [id, location] = rng.pick([...world.configured]);
  if (world.server(id).disk.server.retired) return;
  wipe(world, id);
  moveTo(world, id, rng.chance(0.5) ? location : drawLocation(world, rng));
  start(world, id);
  if (rng.chance(0.85)) await admitByCommand(world, id);
}

/** A server reads its location when it starts. */
function moveTo(world: World, id: ServerId, location: Location): void {
  const server = world.server(id);
  const { running, disk } = server;
  server.kill();
  disk.server = { ...disk.server, location };
  world.configured.set(id, location);
  if (running) server.restart();
}

function admitByCommand(world: World, server: ServerId): Promise<void> {
  const by = { name: 'editor', metaStore: 'metastore', isolate: () => {} };
  return chore(world, by, (one) => admit({ ...one, server }));
}

function tell(world: World, text: string): void {
  world.story.tell(() => `== ${text}`);
}
