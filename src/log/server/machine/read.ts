import { createHash } from 'node:crypto';
import { smallest, sumBy } from '../../../core/compare.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type {
  Answer,
  EntriesDigest,
  LogletRange,
  LogServer,
  Refusal,
  SealedLoglet,
  StoredEntries,
} from '../../logServer.ts';
import { intactEntry, type LogletRecord, type View } from '../store.ts';
import { answerFor, notProvisioned, stateOf } from './commands.ts';

export type ReadRequest = Parameters<LogServer['read']>[0];
type ReadAnswer = Answer<StoredEntries>;

/**
 * The bound below which a store serves entries: they are known to be committed, are held here, and lie below
 * any final end.
 */
export function servedLimit(held: LogletRecord): Position {
  return smallest(heldLimit(held), held.knownCommitted);
}

/** Entries at or above a final end are quarantined. They are served only to a read with `givenUp`. */
function heldLimit(held: LogletRecord): Position {
  return held.close === undefined ? held.localTail : smallest(held.localTail, held.close.end);
}

function findCopy(view: View, logletId: LogletId): LogletRecord | Refusal {
  const { generation, storeId } = view.server();
  if (generation === undefined) return { code: 'noGeneration', storeId };
  return view.loglet(logletId) ?? notProvisioned(logletId);
}

/**
 * Returns the record without its close record, if that close accepted a loss. The entries that the operator
 * gave up belong to no log, but they can still be saved from a server that returns.
 */
function asOpen(held: LogletRecord): LogletRecord {
  if (held.close?.lossAccepted !== true) return held;
  const { close: _, ...open } = held;
  return open;
}

export function read(view: View, request: ReadRequest): ReadAnswer {
  const copy = findCopy(view, request.logletId);
  if ('code' in copy) return { ok: false, refusal: copy };
  if (copy.stripe?.index !== request.stripe) return { ok: false, refusal: { code: 'wrongStripe' } };
  const held = request.givenUp === true ? asOpen(copy) : copy;
  const { knownCommitted } = held;
  if (request.from >= request.to) return { ok: true, value: { entries: [], knownCommitted } };
  const refusal = readRefusal(held, request);
  if (refusal) return { ok: false, refusal };
  const limit = request.uncommitted === true ? heldLimit(held) : servedLimit(held);
  const entries = collect(view, held, { ...request, to: smallest(request.to, limit) });
  if (entries.length === 0) return { ok: false, refusal: { code: 'corrupt', position: request.from } };
  return { ok: true, value: { entries, knownCommitted } };
}

/** The reply is JSON, so a backlog is cheaper to fetch with `read`. */
const READ_MANY_BYTES = 512 * 1024;
/** Empty entries must fill a reply too. */
const ENTRY_OVERHEAD_BYTES = 16;

/** Implements `LogServer.readMany`. */
export function readMany(view: View, ranges: readonly LogletRange[]): StoredEntries[] {
  const results: StoredEntries[] = [];
  let maxBytes = READ_MANY_BYTES;
  for (const range of ranges) {
    if (maxBytes <= 0) break;
    const answer = read(view, { ...range, maxBytes, uncommitted: true });
    const result = answer.ok ? answer.value : { entries: [], knownCommitted: 0n };
    maxBytes -= sumBy(result.entries, ({ payload }) => payload.length + ENTRY_OVERHEAD_BYTES);
    results.push(result);
  }
  return results;
}

function readRefusal(held: LogletRecord, request: ReadRequest): Refusal | undefined {
  const { from } = request;
  if (from < held.firstHeld) return { code: 'trimmed', firstHeld: held.firstHeld };
  if (held.close !== undefined && from >= held.close.end)
    return { code: 'notServed', knownCommitted: held.close.end };
  if (request.uncommitted !== true && from >= held.knownCommitted)
    return { code: 'notServed', knownCommitted: held.knownCommitted };
  return from >= held.localTail ? { code: 'gap', localTail: held.localTail } : undefined;
}

/** Stops before a damaged entry, because the entries below it are still valid. */
function collect(view: View, held: LogletRecord, request: ReadRequest): Entry[] {
  const entries: Entry[] = [];
  let room = Math.min(request.maxBytes ?? LIMITS.batchBytes / 4, LIMITS.batchBytes);
  for (let position = request.from; position < request.to; position += 1n) {
    const entry = intactEntry(view, held, position);
    if (entry === undefined) break;
    room -= entry.payload.length;
    if (entries.length > 0 && (room < 0 || entries.length >= LIMITS.batchEntries)) break;
    entries.push(entry);
  }
  return entries;
}

/** The states of several loglets. Each loglet gets its own answer or refusal. */
export function states(view: View, logletIds: readonly LogletId[]): SealedLoglet[] {
  const { generation, storeId } = view.server();
  return logletIds.map((logletId) =>
    answerFor(logletId, () => {
      if (generation === undefined) return { ok: false, refusal: { code: 'noGeneration', storeId } };
      const held = view.loglet(logletId);
      if (held === undefined) return { ok: false, refusal: notProvisioned(logletId) };
      return { ok: true, value: stateOf(view, held) };
    }),
  );
}

/** The most that one `digest` call reads, because it blocks other requests while it runs. */
const BYTES = 4 * 1024 * 1024;
/** Short entries are hashed together, because a call of the hash costs more than their bytes. */
const BLOCK = Buffer.allocUnsafeSlow(64 * 1024);

/** Reads entries and verifies their checksums, as a read would, but returns only their digest. */
export function digest(view: View, request: Parameters<LogServer['digest']>[0]): Answer<EntriesDigest> {
  const { logletId, from } = request;
  const held = findCopy(view, logletId);
  if ('code' in held) return { ok: false, refusal: held };
  const refusal = readRefusal(held, { ...request, uncommitted: true });
  if (refusal) return { ok: false, refusal };
  const end = smallest(smallest(request.to, heldLimit(held)), from + BigInt(LIMITS.batchEntries));
  const hash = createHash('sha256');
  let filled = 0;
  let bytes = 0;
  let to = from;
  for (; to < end && bytes < BYTES; to += 1n) {
    const entry = intactEntry(view, held, to);
    if (entry === undefined) return { ok: false, refusal: { code: 'corrupt', position: to } };
    const { payload } = entry;
    filled = BLOCK.writeUInt32BE(payload.length, filled);
    bytes += payload.length;
    // The block always keeps room for the next length.
    if (filled + payload.length + 4 <= BLOCK.length) {
      BLOCK.set(payload, filled);
      filled += payload.length;
    } else {
      hash.update(BLOCK.subarray(0, filled)).update(payload);
      filled = 0;
    }
  }
  return { ok: true, value: { to, bytes, sha256: hash.update(BLOCK.subarray(0, filled)).digest('hex') } };
}
