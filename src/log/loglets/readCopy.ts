import { crc32c } from '../../core/codec/common.ts';
import { omitUndefined } from '../../core/compare.ts';
import type { LogletId, Position, ServerId } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import { nextOwn, stripeAt } from '../../core/native/stripes.ts';
import { askAll, type Reply } from '../askAll.ts';
import type { Answer, LogServer } from '../logServer.ts';
import { hasVerifiedChecksums } from '../wire/frames.ts';

export interface ReadRequest {
  readonly from: Position;
  /** Exclusive. */
  readonly to: Position;
  /** The caller knows that the positions are determined, so that any copy will do. */
  readonly determined: boolean;
  /** Also read entries beyond an end at which a loss was accepted. */
  readonly givenUp?: boolean;
}

/** The number of bytes per request, which bounds the memory that a stream uses. */
export const CHUNK_BYTES: number = 1024 * 1024;

export interface Sources {
  readonly servers: ReadonlyMap<ServerId, Pick<LogServer, 'read'>>;
  /** The servers, in the order in which they are tried. */
  readonly serverIds: readonly ServerId[];
  readonly logletId: LogletId;
  /** The stripe that these copies hold, if they hold only one. The entries then include its placeholders. */
  readonly stripe?: number | undefined;
}

export type LogletRead =
  | {
      readonly read: 'entries';
      readonly entries: readonly Entry[];
      /**
       * The server that supplied the entries, or the first of them. Absent if they came from the repository.
       */
      readonly from?: ServerId;
    }
  /**
   * No copy served the entries, and `replies` has the reason for each. `damaged` means that at least one copy
   * is corrupt at that position.
   */
  | { readonly read: 'none'; readonly replies: readonly Reply<unknown>[]; readonly damaged: boolean };

/** Reads the next entries from the first copy that returns intact ones. */
export async function readCopy(sources: Sources, request: ReadRequest): Promise<LogletRead> {
  const replies: Reply<unknown>[] = [];
  for (const serverId of sources.serverIds) {
    const [reply] = await askAll(sources.servers, [serverId], (server) => readOne(server, sources, request));
    if (reply?.kind === 'yes') return { read: 'entries', entries: reply.value, from: serverId };
    if (reply !== undefined) replies.push(reply);
  }
  const damaged = replies.some((reply) => reply.kind === 'no' && reply.refusal.code === 'corrupt');
  return { read: 'none', replies, damaged };
}

/**
 * Reads the next entries of a loglet whose stripes have separate nodesets, up to the first position that its
 * stripe does not supply. `stripes` lists the sources of each stripe.
 */
export async function readStripes(
  stripes: readonly Sources[],
  start: Position,
  request: ReadRequest,
): Promise<LogletRead> {
  const count = stripes.length;
  const reads = await Promise.all(
    stripes.map(async (sources, index) => {
      const from = nextOwn(request.from, start, { index, count });
      return from < request.to
        ? await readCopy({ ...sources, stripe: index }, { ...request, from })
        : undefined;
    }),
  );
  const first = reads[stripeAt(request.from, start, count)] ?? { read: 'none', replies: [], damaged: false };
  if (first.read === 'none') return first;
  const entries: Entry[] = [];
  for (let position = request.from; ; position += 1n) {
    const read = reads[stripeAt(position, start, count)];
    const own = read?.read === 'entries' ? read.entries : [];
    const entry = own[0] && own[Number(position - own[0].position)];
    if (entry === undefined) return { ...first, entries };
    entries.push(entry);
  }
}

async function readOne(
  server: Pick<LogServer, 'read'>,
  { logletId, stripe }: Sources,
  { from, to, determined, givenUp }: ReadRequest,
): Promise<Answer<readonly Entry[]>> {
  const optional = omitUndefined({ givenUp: givenUp || undefined, stripe });
  const request = { logletId, from, to, maxBytes: CHUNK_BYTES, ...optional };
  const answer = await server.read(determined ? { ...request, uncommitted: true } : request);
  if (!answer.ok) return answer;
  const { entries, knownCommitted } = answer.value;
  if (entries.length === 0) return { ok: false, refusal: { code: 'notServed', knownCommitted } };
  const isVerified = hasVerifiedChecksums(entries);
  let expected = from;
  for (const entry of entries) {
    // Treat the copy as damaged if the store returns the wrong positions, or bytes that fail their checksum.
    const isIntact = isVerified || crc32c(entry.payload) === entry.crc;
    if (entry.position !== expected || entry.position >= to || !isIntact)
      return { ok: false, refusal: { code: 'corrupt', position: expected } };
    expected += 1n;
  }
  return { ok: true, value: entries };
}
