import { assess } from '../../src/commands/assess/native.ts';
import { toJson } from '../../src/core/codec/common.ts';
import type { NextCommand } from '../../src/core/commandLine.ts';
import type { Assessment } from '../../src/core/findings/assessment.ts';
import type { LogId, Position } from '../../src/core/ids.ts';
import { compareMoments } from '../../src/core/native/generation.ts';
import type { ChainCache } from '../../src/log/metaStore.ts';
import type { World } from './sim/world.ts';
import { type Typist, typed } from './typed.ts';
import { type Caches, expected, pause, readAll, recordAppend } from './workload.ts';

/** The outcome for an operator who follows the advice of `assess`. */
export interface Advised {
  readonly end: 'nothing proposed' | 'the same again' | 'no end';
  readonly last: Assessment;
}

/** The limit on the number of commands. Advice that makes progress never needs this many. */
const MOST_COMMANDS = 40;
/** A command may fail once because a server was slow. */
const PATIENCE = 2;

/**
 * Models an operator's machine on which clients have run. Every command finds the clients' chains in the
 * cache, and adds its own.
 */
export async function cacheAtHand(world: World, ofClients: Caches): Promise<ChainCache | undefined> {
  if (!world.scenario.caches) return undefined;
  for (const chain of ofClients.values()) {
    const held = await world.chainCache.load(chain.logId);
    if (held === undefined || compareMoments(chain, held) > 0) await world.chainCache.save(chain);
  }
  return world.chainCache;
}

/**
 * Runs `assess` and then the command that it proposes, and repeats until nothing is proposed or nothing
 * changes.
 */
export async function followAdvice(world: World, typist: Typist): Promise<Advised> {
  let before = '';
  let unchanged = 0;
  let last = await look(world, typist);
  for (let n = 0; n < MOST_COMMANDS; n += 1) {
    const { next } = last;
    if (next === null || LOOKS_ONLY.test(`${next.command}`) || isUntrue(world, next.command))
      return { end: 'nothing proposed', last };
    const state = stateOf(last);
    unchanged = state === before ? unchanged + 1 : 0;
    if (unchanged >= PATIENCE) return { end: 'the same again', last };
    before = state;
    world.story.tell(() => `${typist.name} is told ${next.because}, types: ${next.command}`);
    await typed(world, typist, `${next.command}`);
    await pause(world, 100);
    last = await look(world, typist);
  }
  return { end: 'no end', last };
}

/** These commands only report more detail, and change nothing. */
const LOOKS_ONLY = /^vlog-dr (doctor|verify|backups verify)$/;

/**
 * An operator does not declare a repository destroyed if it is only unreachable, but waits for it instead.
 */
function isUntrue({ scenario }: World, command: NextCommand): boolean {
  return command.args.includes('--repository-destroyed') && !scenario.repositoryGone;
}

async function look(world: World, typist: Typist): Promise<Assessment> {
  const process = world.process(typist.name);
  typist.isolate(process);
  return assess(world.cluster(process, typist.metaStore, typist.chainCache));
}

/** Serializes the findings, chains and server states, without timestamps. */
function stateOf({ findings, logs, logServers }: Assessment): string {
  const chains = logs.map(({ logId, version, tail, segments }) => [
    logId,
    version,
    tail,
    segments.map((one) => [one.logletId, one.responders, one.missing]),
  ]);
  return toJson({ findings, chains, servers: logServers.map(({ id, state }) => [id, state]) });
}

/**
 * Once every server that has a disk is back, following the advice must lead to logs that accept appends and
 * can be reconfigured.
 */
export async function mustEndHealthy(world: World, typist: Typist): Promise<void> {
  const { end, last } = await followAdvice(world, typist);
  // If every disk, the MetaStore and the repository are lost, no trace of the cluster remains and there is
  // nothing to recover.
  if (last.logs.length === 0 && last.logServers.every(({ state }) => state === 'unadmitted')) return;
  // A log that survives in no register and on no disk is either unknown or known only by its trim point.
  const known = new Set(last.logs.flatMap(({ logId, segments }) => (segments.length > 0 ? [logId] : [])));
  const wrong = last.findings.filter(
    ({ severity, code, logId, next }) =>
      severity !== 'info' &&
      !(code === 'SEGMENT_LOST' && logId !== undefined && !known.has(logId as LogId)) &&
      // These findings may remain if no repair is possible: either no server can take a copy, or the other
      // copies of a descriptor were lost with their disks.
      !((code === 'SEGMENT_UNDER_REPLICATED' || code === 'RECORDS_DAMAGED') && next === null),
  );
  const said = wrong.map((one) => `${one.code}: ${one.message}`).join(' ');
  if (end !== 'nothing proposed')
    world.oracle.violate(
      'advice leads somewhere',
      `${end}: ${last.next?.command} (${last.next?.because}). ${said}`,
    );
  else if (wrong.length > 0) world.oracle.violate('advice ends with a healthy cluster', said);
  for (const log of world.logIds) if (known.has(log)) await mustWork(world, typist, log);
}

async function mustWork(world: World, { name, metaStore }: Typist, log: LogId): Promise<void> {
  const process = world.process(`${name}-user`);
  const client = world.client(log, { metaStore, process, mayReconfigure: false });
  const append = async (text: string): Promise<[Position, string][]> => {
    const result = await client.append([new TextEncoder().encode(text)]);
    recordAppend(world, log, [text], result);
    return result.outcome === 'acknowledged' ? result.positions.map((position) => [position, text]) : [];
  };
  const error = await expected(world, async () => {
    const before = await append(`${process.name}/before`);
    await client.reconfigure();
    const appended = [...before, ...(await append(`${process.name}/after`))];
    const there = await readAll(world, log, client, process.name, { from: appended[0]?.[0] });
    for (const [position, text] of appended)
      if (there.get(position) !== text)
        world.oracle.violate(
          'advice ends with a log that works',
          `${log}: ${text} was acknowledged at ${position}, ` +
            `where the log has ${there.get(position) ?? 'nothing'}`,
        );
  });
  if (error !== undefined)
    world.oracle.violate('advice ends with a log that works', `${log}: ${error.code} ${error.message}`);
}
