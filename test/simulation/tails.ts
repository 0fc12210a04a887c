import type { LogId, ServerId } from '../../src/core/ids.ts';
import { lastSegment } from '../../src/core/native/chain.ts';
import type { VirtualLog } from '../../src/log/client/virtualLog.ts';
import { start } from './faults.ts';
import type { Rng } from './sim/rng.ts';
import type { SimProcess } from './sim/simProcess.ts';
import type { World } from './sim/world.ts';
import { expected, type Plane, pause, recordAppend, tail } from './workload.ts';

/** The context of one round. */
interface Round {
  readonly world: World;
  readonly log: LogId;
  readonly rng: Rng;
  readonly name: string;
  readonly plane: Plane;
  /** The server that runs the last loglet's sequencer. `others` are the remaining members of the loglet. */
  readonly sequencer: ServerId;
  readonly others: readonly ServerId[];
}

/**
 * Queries the tail at the worst moments: from several clients at once after the sequencer has died, and while
 * the sequencer is idle.
 */
export async function tailRounds(
  world: World,
  plane: Plane,
  { log, rounds }: { readonly log: LogId; readonly rounds: number },
): Promise<void> {
  const rng = world.rng(`tails ${log}`);
  for (let n = 0; n < rounds && !plane.stopped; n += 1) {
    await pause(world, 200 + rng.next() * 200);
    const chain = world.oracle.registerAt(plane.metaStore, log);
    if (chain === undefined) return;
    const { nodeset, sequencer } = lastSegment(chain);
    if (sequencer === undefined) return;
    const others = nodeset.map((member) => member.serverId).filter((id) => id !== sequencer.serverId);
    if (others.length === 0) continue;
    const round = { world, log, rng, plane, name: `t${n}`, sequencer: sequencer.serverId, others };
    await (rng.chance(0.5) ? sequencerDies(round) : sequencerIdles(round));
  }
}

/**
 * A member misses the last entries, the sequencer dies, and several clients seal the loglet at the same time,
 * each reaching different survivors. Each client infers its own tail, but all must return the position at
 * which the winner's successor starts.
 */
async function sequencerDies(round: Round): Promise<void> {
  const { world, rng, sequencer, others } = round;
  const laggard = rng.pick(others);
  world.network.cut(sequencer, laggard);
  const writing = write(round, client(round, 'w'), 3);
  await pause(world, 20 + rng.next() * 60);
  world.story.tell(() => `${sequencer} is killed; ${laggard} missed its last entries`);
  world.server(sequencer).kill();
  world.network.join(sequencer, laggard);
  await Promise.all(
    Array.from({ length: rng.between(2, 4) }, async (_, index) => {
      const asker = client(round, `q${index}`);
      const unseen = rng.chance(0.5) ? [laggard] : rng.some(others, 1);
      await apart(world, asker.process, unseen, () =>
        expected(world, () => tail({ world, log: round.log }, asker.log, true)),
      );
    }),
  );
  start(world, sequencer);
  await writing;
}

/**
 * A client that cannot reach the sequencer seals the loglet. The sequencer is idle, so it never learns of the
 * seal. A reader that opened the log earlier then asks it for the tail, and must not get a stale answer now
 * that the log continues in another loglet.
 */
async function sequencerIdles(round: Round): Promise<void> {
  const { world, rng, log, sequencer } = round;
  const reader = client(round, 'r');
  const read = () =>
    reader.process.whileAlive(expected(world, () => tail({ world, log }, reader.log, false)));
  await write(round, client(round, 'w'), 1);
  await read();
  await pause(world, 80 + rng.next() * 200);
  const ender = client(round, 'e');
  await apart(world, ender.process, [sequencer], async () => {
    await expected(world, () => ender.log.reconfigure());
    const writer = client(round, 'x');
    await apart(world, writer.process, [sequencer], () => write(round, writer, 1));
    await read();
  });
}

interface Client {
  readonly process: SimProcess;
  readonly log: VirtualLog;
}

function client({ world, log, plane, name }: Round, role: string): Client {
  const process = world.process(`${name}${role}-${log}`);
  process.isClient = true;
  return { process, log: world.client(log, { metaStore: plane.metaStore, process }) };
}

async function write({ world, log }: Round, { process, log: virtualLog }: Client, count: number) {
  for (let n = 0; n < count; n += 1) {
    const text = `${process.name}/${n}`;
    const appending = expected(world, async () =>
      recordAppend(world, log, [text], await virtualLog.append([new TextEncoder().encode(text)])),
    );
    await process.whileAlive(appending);
  }
}

/** Cuts off only this process from these servers while `meanwhile` runs. */
async function apart(
  world: World,
  process: SimProcess,
  servers: readonly ServerId[],
  meanwhile: () => Promise<unknown>,
): Promise<void> {
  const both = (change: (from: string, to: string) => void): void => {
    for (const id of servers) {
      change(process.name, id);
      change(id, process.name);
    }
  };
  both((from, to) => world.network.cut(from, to));
  await process.whileAlive(meanwhile());
  both((from, to) => world.network.join(from, to));
}
