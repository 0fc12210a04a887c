import { holds, type Span, spanAt, union, without } from '../../../core/archive.ts';
import { crc32c } from '../../../core/codec/common.ts';
import { largest } from '../../../core/compare.ts';
import type { Position } from '../../../core/ids.ts';
import { LIMITS } from '../../../core/limits.ts';
import type { Entry } from '../../../core/native/chain.ts';
import { descriptorDigest } from '../../../core/native/descriptor.ts';
import { isRefillable } from '../../../core/native/logletState.ts';
import { isOwn, separateStripes, storedStripes } from '../../../core/native/stripes.ts';
import type { Refusal } from '../../logServer.ts';
import { intactEntry, type LogletRecord, type View, type Write } from '../store.ts';
import {
  type Commands,
  createCopy,
  discarded,
  done,
  enterControl,
  enterData,
  notProvisioned,
  putLoglet,
  type Replies,
  refuse,
  type Step,
  stateOf,
} from './commands.ts';

/**
 * Adds entries that a sequencer sends. The order of the checks follows `protocol.md` §3: a sealed copy
 * refuses *everything*, even a retransmission of entries that it holds. A client may have repaired those
 * entries into the copy and then lost the reconfiguration race. Accepting the retransmission would
 * acknowledge entries outside the chain.
 */
export function store(view: View, command: Commands['store']): Step<Replies['store']> {
  const barred = enterData(view);
  if (barred) return refuse(barred);
  const held = view.loglet(command.logletId);
  if (held === undefined) return refuse(notProvisioned(command.logletId));
  if (held.activatedAt === undefined) return refuse({ code: 'notActivated', logletId: command.logletId });
  if (held.sealed) return refuse({ code: 'sealed', localTail: held.localTail });
  const placed = place(view, held, command.entries, { isVerified: command.isVerified });
  if ('code' in placed) return refuse(placed);
  const knownCommitted = largest(held.knownCommitted, command.knownCommitted);
  const reply = { localTail: placed.localTail };
  if (placed.localTail === held.localTail && knownCommitted === held.knownCommitted) return done(reply);
  // V8 is slow to spread an object that was itself made by spreading, as each append would do.
  const record = Object.assign({}, held, { localTail: placed.localTail, knownCommitted });
  return done(reply, [...placed.writes, putLoglet(record)]);
}

/**
 * Adds entries to a sealed copy, and replaces corrupt ones. An open copy is refused, because there the
 * entries could be mistaken for the sequencer's and count toward an acknowledgement. `knownCommitted` does
 * not change, because a repair proves nothing about commitment.
 */
export function repair(view: View, command: Commands['repair']): Step<Replies['repair']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const held = view.loglet(command.logletId);
  if (held === undefined) return refuse(notProvisioned(command.logletId), entered.writes);
  if (!held.sealed) return refuse({ code: 'notSealed', localTail: held.localTail }, entered.writes);
  const beyond = command.entries.find((entry) => held.close && entry.position >= held.close.end);
  // Entries at or above a final end are quarantined, and adding to them would fabricate evidence.
  if (beyond) return refuse({ code: 'conflict', position: beyond.position }, entered.writes);
  const placed = place(view, held, command.entries, { heal: true, isVerified: command.isVerified });
  if ('code' in placed) return refuse(placed, entered.writes);
  if (placed.localTail === held.localTail && placed.healed.size === 0)
    return done(stateOf(view, held), entered.writes);
  const record = withoutCorrupt({ ...held, localTail: placed.localTail }, placed.healed);
  return done(stateOf(view, record), [...entered.writes, ...placed.writes, putLoglet(record)]);
}

interface EntryPlacement {
  readonly writes: readonly Write[];
  readonly localTail: Position;
  readonly healed: ReadonlySet<Position>;
}

/**
 * Appends each entry that is at the tail. An entry below the tail must match the stored one. Any other entry
 * fails the whole batch.
 */
function place(
  view: View,
  held: LogletRecord,
  entries: readonly Entry[],
  options: { readonly heal?: boolean; readonly isVerified?: boolean | undefined } = {},
): EntryPlacement | Refusal {
  const writes: Write[] = [];
  const healed = new Set<Position>();
  let { localTail } = held;
  for (const entry of entries) {
    // Refuse an entry that was damaged in transit, before it can be stored.
    if (!options.isVerified && crc32c(entry.payload) !== entry.crc)
      return { code: 'corrupt', position: entry.position };
    if (entry.position > localTail) return { code: 'gap', localTail };
    if (entry.position < held.firstHeld) return { code: 'trimmed', firstHeld: held.firstHeld };
    const isPlaceholder = !isOwn(entry.position, held.start, held.stripe);
    if (isPlaceholder && entry.payload.length > 0) return { code: 'wrongStripe' };
    if (entry.position === localTail) localTail = behind(localTail + 1n, held.corrupt);
    else {
      const refusal = differs(view, held, entry);
      // A read error can be transient, so an entry that is listed as damaged but reads intact is taken off
      // the list.
      if (refusal === undefined) {
        if (holds(held.corrupt ?? [], entry.position)) healed.add(entry.position);
        continue;
      }
      if (refusal.code !== 'corrupt' || options.heal !== true) return refusal;
      healed.add(entry.position);
    }
    if (!isPlaceholder) writes.push({ write: 'entry', copy: held.copy, entry });
  }
  return { writes, localTail, healed };
}

/** The next position that a copy can accept. It skips the spans that are lost on every store. */
export function behind(position: Position, lost?: readonly Span[]): Position {
  return lost?.find((span) => holds([span], position))?.to ?? position;
}

function differs(view: View, held: LogletRecord, entry: Entry): Refusal | undefined {
  const { position } = entry;
  const stored = intactEntry(view, held, position);
  if (stored === undefined) return { code: 'corrupt', position };
  const same = stored.crc === entry.crc && Buffer.compare(stored.payload, entry.payload) === 0;
  return same ? undefined : { code: 'conflict', position };
}

function withoutCorrupt(record: LogletRecord, healed: ReadonlySet<Position>): LogletRecord {
  const { corrupt = [], ...rest } = record;
  const sound = union([...healed].map(spanAt));
  const left = corrupt.flatMap((span) => without(span, sound));
  // Healing the middle of a span splits it in two. If that exceeds the limit for a response, the healed
  // entries stay listed.
  if (left.length > LIMITS.corruptPerCopy) return record;
  return left.length === 0 ? rest : { ...rest, corrupt: left };
}

/** Remembers that an entry failed its checksum, so that an assessment sees it without reading everything. */
export function noteCorrupt(view: View, command: Commands['noteCorrupt']): Step<Replies['noteCorrupt']> {
  const held = view.loglet(command.logletId);
  if (held === undefined) return refuse(notProvisioned(command.logletId));
  const { corrupt = [] } = held;
  const { position } = command;
  const outside = position < held.firstHeld || position >= held.localTail;
  if (outside || holds(corrupt, position) || corrupt.length >= LIMITS.corruptPerCopy) return done(null);
  // A repair may have healed it between the read and now.
  if (intactEntry(view, held, position) !== undefined) return done(null);
  return done(null, [putLoglet({ ...held, corrupt: union([...corrupt, spanAt(position)]) })]);
}

/**
 * Creates a later copy (`protocol.md` §3, redundancy). The copy starts sealed and empty, so everything that
 * `repair` adds counts as repaired. It is also closed, so it accepts nothing above the final end and serves
 * everything below it. A member that still holds its own copy refuses, because that copy is the
 * evidence of what it held at the seal. The exception is a restored loglet, which never took an append.
 */
export function provisionCopy(
  view: View,
  { generation, descriptor, close, from, lost = [], stripe: index }: Commands['provisionCopy'],
): Step<Replies['provisionCopy']> {
  const entered = enterControl(view, generation);
  if (entered.refusal) return refuse(entered.refusal);
  const { server, writes } = entered;
  if (descriptor.clusterId !== server.clusterId)
    return refuse({ code: 'wrongCluster', held: server.clusterId });
  const held = view.loglet(descriptor.logletId);
  const member = descriptor.nodeset.find(({ storeId }) => storeId === server.storeId);
  if (member !== undefined && held !== undefined && !isRefillable({ ...held, descriptor }))
    return refuse({ code: 'wrongStore', held: server.storeId }, writes);
  if (member !== undefined && member.stripe !== index) return refuse({ code: 'wrongStripe' }, writes);
  if (from < descriptor.start || from > close.end)
    return refuse({ code: 'conflict', position: from }, writes);
  const stripe = storedStripes(descriptor.nodeset).find((one) => one?.index === index);
  const digest = descriptorDigest(descriptor);
  const isInUse = held !== undefined && held.localTail >= from;
  const isMismatch = stripe === undefined && (index ?? separateStripes(descriptor.nodeset)) !== undefined;
  if (isMismatch || (isInUse && held.stripe?.index !== index)) return refuse({ code: 'wrongStripe' }, writes);
  if (held !== undefined && held.descriptorDigest !== digest)
    return refuse({ code: 'descriptorDiffers', heldDigest: held.descriptorDigest }, writes);
  if (held?.close !== undefined && held.close.end !== close.end)
    return refuse({ code: 'closeDiffers', held: held.close }, writes);
  if (isInUse) {
    const record = skipLost(held, lost);
    return done(stateOf(view, record), record === held ? writes : [...writes, putLoglet(record)]);
  }
  const { reply, writes: begins } = createCopy(server, descriptor, {
    descriptorDigest: digest,
    firstHeld: from,
    localTail: behind(from, lost),
    sealed: true,
    later: true,
    ...(stripe && { stripe }),
    tailAtSeal: descriptor.start,
    close,
    knownCommitted: close.end,
    ...(lost.length > 0 && { corrupt: lost }),
  });
  // Replace an existing copy that ends below the log's current start, because a copy cannot have holes.
  return { reply, writes: [...(held === undefined ? [] : discarded(held)), ...begins] };
}

/** Lets an unfinished later copy continue past entries that were given up after it was started. */
function skipLost(held: LogletRecord, lost: readonly Span[]): LogletRecord {
  const ahead = lost.flatMap((span) => without(span, [{ from: 0n, to: held.localTail }]));
  const corrupt = union([...(held.corrupt ?? []), ...ahead]);
  if (ahead.length === 0 || corrupt.length > LIMITS.corruptPerCopy) return held;
  return { ...held, corrupt, localTail: behind(held.localTail, corrupt) };
}
