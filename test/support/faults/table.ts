import { afterAll, expect, it } from 'vitest';
import { describeWith } from '../programs.ts';
import { SeededRandom } from '../seededRandom.ts';
import { type Blow, play } from './cases.ts';
import type { Command } from './commands.ts';
import { STRIKES } from './strikes.ts';
import { World } from './world.ts';

/*
 * The protocol's invariants (docs/internals/protocol.md §7) on real LogServers, a real etcd and a real S3 server, while
 * a command of an operator is at one of its steps.
 *
 *   commands   rebuild-metastore, force-new-cluster, seal, reconfigure, fence, repair, admit, retire (commands.ts)
 *   kill -9    of each, after some records of its journal, which the seed picks; then by turns resumed or run anew. Killed at
 *              every call they are in virtual time (test/integration/operations).
 *   strikes    servers killed, hung, cut off both ways and one way, reset, late; the whole network; the MetaStore mute,
 *              one of its members hung; the repository mute or refusing; a full disk; an entry that rots
 *              (strikes.ts); and another operator who does the work while the first one hangs. Each at a
 *              record that the seed picks: a run plays some of them, another run others, FAULTS_ALL=1 all at
 *              all records (hours).
 *   checked    from outside, by plain requests (checker.ts): every acknowledged entry, the chain before and after, what
 *              must not be served, who must not take appends. And: the command has done what it is for, a
 *              plan made now finds nothing to do, the log takes appends.
 *
 * Not here: partitions among the servers themselves, clock jumps, more than one strike at a time, several
 * logs. Those are the simulation's.
 */

/** The seed is fixed unless `FAULTS_SEED` overrides it. Failure messages include it. */
const seed = Number(process.env.FAULTS_SEED ?? 572_982);
const playsAll = process.env.FAULTS_ALL === '1';

/** This timeout only catches hangs. It is generous because the machine may be shared. */
const HANGS_MS = 1_200_000;

/** The number of journal records at which each command is killed. */
const KILLS = 3;

/**
 * Defines the fault tests for one command. Each case kills the command or injects a fault at a journal record
 * that the seed picks. The cases share a world, which is replaced after a case fails.
 */
export function faultsOf(
  command: Command,
  { strikes, servers = 4 }: { readonly strikes: number; readonly servers?: number },
): void {
  describeWith(['etcd', 'etcdctl', 's3'], command.name, () => {
    const random = new SeededRandom(seed + command.name.length);
    let world: World | undefined;
    let turn = 0;
    let records = 0;
    afterAll(() => world?.down());

    async function playOne(blow: Blow): Promise<boolean> {
      world ??= await World.up({ servers });
      try {
        const { struck } = await play(world, command, { blow, turn, seed });
        turn += 1;
        return struck;
      } catch (error) {
        await world.down();
        world = undefined;
        turn = 0;
        throw error;
      }
    }

    it(
      'reaches the same result after kill -9',
      async () => {
        await playOne({ kind: 'none' });
        records = (await world?.recordsOfLastRun()) ?? 0;
        expect(records).toBeGreaterThan(3);
        for (const record of picked(random, records, KILLS)) await playOne({ kind: 'kill', record });
      },
      HANGS_MS,
    );

    for (const { name, blows } of chosen(random, strikes)) {
      it(
        `reaches the same result and loses no acknowledged entry when ${name}`,
        async () => {
          for (const blow of blows(records)) await playOne(blow);
        },
        HANGS_MS,
      );
    }
  });
}

interface Chosen {
  readonly name: string;
  readonly blows: (records: number) => readonly Blow[];
}

/**
 * Picks `count` consecutive faults, starting at an offset that the seed determines. Each fault is injected at
 * one journal record. With `FAULTS_ALL=1`, every fault is injected at every record.
 */
function chosen(random: SeededRandom, count: number): Chosen[] {
  const all: Chosen[] = STRIKES.map((strike) => ({
    name: strike.name,
    blows: (records) =>
      picked(random, records, 1).map((record) => ({
        kind: 'strike',
        record,
        strike,
        at: random.below(64),
      })),
  }));
  all.push({
    name: 'it hangs, and another operator does the work',
    blows: (records) => picked(random, records, 1).map((record) => ({ kind: 'second operator', record })),
  });
  const from = random.below(all.length);
  const turned = [...all.slice(from), ...all.slice(0, from)];
  return playsAll ? turned : turned.slice(0, count);
}

/**
 * Picks the records at which to inject a fault. The last record is excluded because the run has ended by
 * then.
 */
function picked(random: SeededRandom, records: number, count: number): number[] {
  const places = Array.from({ length: records - 1 }, (_, index) => index + 1);
  while (!playsAll && places.length > count) places.splice(random.below(places.length), 1);
  return places;
}
