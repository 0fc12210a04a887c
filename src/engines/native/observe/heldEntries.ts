import { exportedLine } from '../../../core/codec/exportedEntry.ts';
import { attempt, causeOf, DrError, isPortError, NOTHING_WRITTEN } from '../../../core/errors.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import { NO_CONSENT } from '../../../core/native/reconstruct/consent.ts';
import { givenUpIn, type Holding, listHoldings } from '../../../core/native/reconstruct/holdings.ts';
import { findTrimmedOverruns } from '../../../core/native/reconstruct/overrun.ts';
import { reconstructLog } from '../../../core/native/reconstruct/reconstruct.ts';
import type { Reply } from '../../../log/askAll.ts';
import { readCopy, readStripes, type Sources } from '../../../log/loglets/readCopy.ts';
import type { LogServer, StoppedServer } from '../../../log/logServer.ts';
import { viewWithBatches } from '../../../repository/native/moments/batchedEntries.ts';
import type { Cluster } from '../cluster.ts';
import { displacedLines, findDisplaced, toHolding } from './displacedEntries.ts';
import { observe } from './observe.ts';
import { observeReturnedServers } from './returnedServers.ts';

/** Servers that answer, or data directories of stopped ones. */
type Readers = ReadonlyMap<ServerId, Pick<LogServer, 'read'>>;

/** The result of exporting the entries. */
export interface ExportSummary {
  entries: number;
  /**
   * Positions that no queried server returns, because they are damaged, trimmed or on unreachable servers.
   */
  readonly missing: { from: Position; to: Position }[];
}

/**
 * Yields the entries of loglets outside the chain as JSON lines, one for each entry, in order and with every
 * checksum verified. It changes nothing in the cluster. `written` is updated as the lines are consumed.
 */
export async function* heldLines(
  readers: Readers,
  holdings: readonly Holding[],
  written: ExportSummary,
): AsyncGenerator<string> {
  for (const holding of holdings) {
    for await (const entry of readEntries(readers, holding, written)) {
      const acknowledged = entry.position < holding.acknowledged ? 'yes' : 'perhaps';
      written.entries += 1;
      yield* exportedLine(entry, { logletId: holding.logletId, acknowledged });
    }
  }
}

async function* readEntries(
  servers: Readers,
  { logletId, servers: serverIds, from, to, stripes }: Holding,
  { missing }: ExportSummary,
): AsyncGenerator<Entry> {
  const sources = { servers, serverIds, logletId };
  for (let next = from; next < to; ) {
    const request = { from: next, to, determined: true, givenUp: true };
    const chunk = await (stripes === undefined
      ? readCopy(sources, request)
      : readStripes(new Array<Sources>(stripes.count).fill(sources), stripes.start, request));
    if (chunk.read === 'entries') {
      yield* chunk.entries;
      next += BigInt(chunk.entries.length);
      continue;
    }
    // If one stripe lacks a position, another stripe may still hold the next one.
    const until =
      chunk.damaged || stripes !== undefined ? next + 1n : firstHeldAbove(chunk.replies, next, to);
    const last = missing.at(-1);
    if (last?.to === next) last.to = until;
    else missing.push({ from: next, to: until });
    next = until;
  }
}

/**
 * The lowest position at which a copy that was trimmed beyond `next` begins, or `to` if there is no such
 * copy.
 */
function firstHeldAbove(replies: readonly Reply<unknown>[], next: Position, to: Position): Position {
  return replies.reduce((least, reply) => {
    if (reply.kind !== 'no' || reply.refusal.code !== 'trimmed') return least;
    const { firstHeld } = reply.refusal;
    return firstHeld > next && firstHeld < least ? firstHeld : least;
  }, to);
}

type HoldingSource = { readonly held: Holding; readonly readers: Readers };

interface HeldRequest {
  readonly logId: LogId;
  readonly logletId: LogletId;
  /**
   * If any are given, they are read instead of the live servers, because a server whose disk was replaced no
   * longer has that data.
   */
  readonly stopped: readonly StoppedServer[];
}

/**
 * Opens the entries of a loglet for `log export`. If the repository holds entries that the log lacks, they
 * are read from there, unless a server that returned after an accepted loss holds at least as many.
 */
export async function openExport(
  cluster: Cluster,
  request: HeldRequest,
  written: ExportSummary,
): Promise<{ held: Holding; lines: AsyncGenerator<string> }> {
  const stored = request.stopped.length === 0 ? cluster.archive : undefined;
  const found =
    stored &&
    (await attempt(async () => {
      const archive = await viewWithBatches(stored, request.logId);
      return { archive, displaced: await findDisplaced({ ...cluster, archive }, archive, request) };
    }));
  // Entries on servers must remain exportable while the MetaStore or the repository is down.
  if (isPortError(found))
    cluster.reporter.warn(`The repository may hold entries that this export lacks: ${causeOf(found)}`);
  else if (found?.displaced !== undefined) {
    const { archive, displaced } = found;
    const { held } = (await lookUpHeld(cluster, request)) ?? {};
    if (held?.from !== displaced.from || held.to < displaced.to || !displaced.isBeyondEnd)
      return { held: toHolding(displaced), lines: displacedLines(archive, displaced, written) };
  }
  const { held, readers } = await findHeld(cluster, request);
  return { held, lines: heldLines(readers, [held], written) };
}

/**
 * Finds the stored entries of one loglet, whether or not it is in the chain, and the readers that can return
 * them.
 */
export async function findHeld(cluster: Cluster, request: HeldRequest): Promise<HoldingSource> {
  const found = await lookUpHeld(cluster, request);
  if (found !== undefined) return found;
  const returned = request.stopped.length === 0 ? await observeReturnedServers(cluster) : undefined;
  const held = returned?.later.find(
    ({ logId, logletId }) => logId === request.logId && logletId === request.logletId,
  );
  if (held !== undefined) return { held, readers: cluster.logServers };
  const where = request.stopped.length === 0 ? 'No reachable server' : 'None of these directories';
  throw new DrError('E_USAGE', {
    message: `${where} holds entries of loglet ${request.logletId} of log ${request.logId}.`,
    effect: NOTHING_WRITTEN,
    hint:
      'Start the servers that stored the loglet, ' +
      'or read the data directory of a stopped server with `--from-data-dir`.',
  });
}

async function lookUpHeld(
  cluster: Cluster,
  { logId, logletId, stopped }: HeldRequest,
): Promise<HoldingSource | undefined> {
  const readers: Readers =
    stopped.length === 0 ? cluster.logServers : new Map(stopped.map((one) => [one.serverId, one]));
  const asked = stopped.length === 0 ? cluster : { ...cluster, logServers: new Map() };
  const dataDirs = stopped.map((one) => ({ name: one.dataDir, inventory: () => one.inventory() }));
  const { branching, trim } = reconstructLog(
    await observe(asked, { useRepository: false, dataDirs }),
    logId,
    NO_CONSENT,
  );
  const { path, otherSides, abandoned, candidates, orphans } = branching;
  const installed = listHoldings([...path, ...otherSides, ...abandoned]);
  const held = [
    ...path.flatMap((info) => givenUpIn(info) ?? []),
    ...findTrimmedOverruns(path, trim),
    ...installed,
    ...listHoldings([...candidates, ...orphans]),
  ].find((one) => one.logletId === logletId);
  return held !== undefined && held.servers.length > 0 ? { held, readers } : undefined;
}
