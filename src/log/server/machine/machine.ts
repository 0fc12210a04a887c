import { union, without } from '../../../core/archive.ts';
import { ignoreCorruption } from '../../../core/errors.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import { type Descriptor, descriptorDigest } from '../../../core/native/descriptor.ts';
import { compareGenerations, type Generation, sameGeneration } from '../../../core/native/generation.ts';
import type { CloseRecord, LogTrim } from '../../../core/native/logletState.ts';
import { storedStripes } from '../../../core/native/stripes.ts';
import type { Refusal, SealedLoglet } from '../../logServer.ts';
import type { LogletRecord, View, Write } from '../store.ts';
import {
  answerFor,
  type CommandKind,
  type Commands,
  createCopy,
  discarded,
  done,
  enterControl,
  notProvisioned,
  putLoglet,
  type Replies,
  refusalOfJump,
  refuse,
  type Step,
  stateOf,
  toBareState,
} from './commands.ts';
import { behind, noteCorrupt, provisionCopy, repair, store } from './data.ts';
import { servedLimit } from './read.ts';

type Handlers = { [Kind in CommandKind]: (view: View, command: Commands[Kind]) => Step<Replies[Kind]> };

const HANDLERS: Handlers = {
  adopt,
  admit,
  pledge,
  retire,
  provision,
  provisionCopy,
  activate,
  seal,
  close,
  repair,
  trim,
  drop,
  store,
  noteCorrupt,
};

/**
 * The LogServer as a pure function from the stored state and a command to writes and a reply. The caller must
 * make the writes durable before it sends the reply. The rules are in `protocol.md` §1 (stores and
 * generations), §3 (store, repair, close, trim) and §5 (the fence).
 */
export function step<Kind extends CommandKind>(
  view: View,
  kind: Kind,
  command: Commands[Kind],
): Step<Replies[Kind]> {
  return HANDLERS[kind](view, command);
}

/**
 * Adopts a generation that is greater than or equal to the current one. Only `admit` sets a store's first
 * generation.
 */
function adopt(view: View, { generation }: Commands['adopt']): Step<Replies['adopt']> {
  const entered = enterControl(view, generation);
  return entered.refusal ? refuse(entered.refusal) : done(entered.server, entered.writes);
}

function admit(view: View, { generation, storeId, clusterId }: Commands['admit']): Step<Replies['admit']> {
  const server = view.server();
  if (server.retired) return refuse({ code: 'retired' });
  // The operator decided to admit one specific store. If the disk has been replaced since, that decision does
  // not cover the new disk, which lacks different data.
  if (server.storeId !== storeId) return refuse({ code: 'wrongStore', held: server.storeId });
  const isMoving = clusterId !== undefined && clusterId !== server.clusterId;
  if (isMoving && server.pledged > 0) return refuse({ code: 'wrongCluster', held: server.clusterId });
  if (!isMoving && server.generation !== undefined) {
    if (sameGeneration(server.generation, generation)) return done(server);
    return refuse({ code: 'alreadyAdmitted', held: server.generation });
  }
  const tooFar = refusalOfJump(generation);
  if (tooFar !== undefined) return refuse(tooFar);
  const formerClusterIds = [...(server.formerClusterIds ?? []), server.clusterId];
  const record = { ...server, generation, ...(isMoving && { clusterId, formerClusterIds }) };
  return done(record, [{ write: 'server', record }]);
}

function pledge(view: View, { generation }: Commands['pledge']): Step<Replies['pledge']> {
  const entered = enterControl(view, generation);
  if (entered.refusal) return refuse(entered.refusal);
  const record = { ...entered.server, pledged: entered.server.pledged + 1 };
  return done(record, [...entered.writes, { write: 'server', record }]);
}

function retire(view: View, { generation, storeId, pledged }: Commands['retire']): Step<Replies['retire']> {
  const server = view.server();
  if (server.storeId !== storeId) return refuse({ code: 'wrongStore', held: server.storeId });
  if (server.retired) return done(server);
  if (pledged !== undefined && pledged !== server.pledged)
    return refuse({ code: 'pledgedSince', pledged: server.pledged });
  const entered = enterControl(view, generation);
  if (entered.refusal) return refuse(entered.refusal);
  const record = { ...server, generation, retired: true };
  return done(record, [{ write: 'server', record }]);
}

/**
 * Records the trim point, then discards the entries below it. The trim point never decreases, with one
 * exception: a recovery that did not know of the trim may have continued the log below it. A trim point from
 * an earlier generation therefore no longer deletes anything.
 */
function trim(view: View, command: Commands['trim']): Step<Replies['trim']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const { logId, trimPoint, generation } = command;
  const held = view.trim(logId);
  // A trim point of 0 only records that the log exists, so no loglet needs to be read.
  const affected = trimPoint > 0n || (held?.trimPoint ?? 0n) > 0n ? [...view.logletsOf(logId)] : [];
  // Skip damaged records. They keep their entries, and must not prevent the other loglets from being trimmed.
  const records = affected.flatMap((id) => ignoreCorruption(() => view.loglet(id)) ?? []);
  const isRetained = held !== undefined && held.trimPoint >= trimPoint && !isOverruled(view, held, records);
  const retained: LogTrim = isRetained ? held : { logId, trimPoint, generation };
  const writes: Write[] = [...entered.writes];
  if (!isRetained) writes.push({ write: 'trim', trim: retained });
  const below = sameGeneration(retained.generation, generation) ? retained.trimPoint : trimPoint;
  for (const record of records) writes.push(...trimmed(record, below));
  return done(retained, writes);
}

/** Whether a later generation started a loglet below this trim point. */
function isOverruled(
  view: View,
  { trimPoint, generation }: LogTrim,
  records: readonly LogletRecord[],
): boolean {
  return records.some((record) => {
    const descriptor = record.start < trimPoint ? soundDescriptor(view, record) : undefined;
    return descriptor !== undefined && compareGenerations(descriptor.generation, generation) > 0;
  });
}

/**
 * Discards only entries that this store knows to be committed. Quarantined entries and undecided tails
 * survive a trim.
 */
function trimmed(record: LogletRecord, trimPoint: Position): Write[] {
  const limit = servedLimit(record);
  const firstHeld = trimPoint < limit ? trimPoint : limit;
  if (firstHeld <= record.firstHeld) return [];
  const { corrupt = [], ...rest } = record;
  const left = corrupt.flatMap((span) => without(span, [{ from: 0n, to: firstHeld }]));
  return [
    putLoglet({ ...rest, firstHeld, ...(left.length > 0 && { corrupt: left }) }),
    { write: 'discard', copy: record.copy, from: record.firstHeld, to: firstHeld },
  ];
}

/**
 * Deletes a loglet. An active, unsealed loglet still accepts entries, so it is not an orphan, whatever the
 * caller believes. It must be sealed first.
 */
function drop(view: View, command: Commands['drop']): Step<Replies['drop']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const held = view.loglet(command.logletId);
  if (held === undefined) return done(null, entered.writes);
  if (held.activatedAt !== undefined && !held.sealed)
    return refuse({ code: 'notSealed', localTail: held.localTail }, entered.writes);
  const { logletId, logId } = held;
  return done(null, [...entered.writes, { write: 'forget', logletId, logId }, ...discarded(held)]);
}

/**
 * Stores the descriptor. The call can be repeated at any time, but a different descriptor for the same loglet
 * is always refused.
 */
function provision(view: View, command: Commands['provision']): Step<Replies['provision']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const { server, writes } = entered;
  const { descriptor } = command;
  // Do not adopt another cluster's generation either, because that would lock out this cluster's own control
  // plane.
  if (descriptor.clusterId !== server.clusterId)
    return refuse({ code: 'wrongCluster', held: server.clusterId });
  const digest = descriptorDigest(descriptor);
  const held = view.loglet(descriptor.logletId);
  if (held !== undefined) {
    if (held.descriptorDigest !== digest)
      return refuse({ code: 'descriptorDiffers', heldDigest: held.descriptorDigest }, writes);
    // The digest proves that this is the original descriptor, so it can replace a damaged one. The copy is
    // otherwise unchanged.
    const healed: Write[] = soundDescriptor(view, held) ? [] : [{ write: 'descriptor', descriptor }];
    return done({ ...toBareState(held), descriptor }, [...writes, ...healed]);
  }
  // Match the store, not just the server: a replaced disk cannot provide the durability that the nodeset
  // promises.
  const member = descriptor.nodeset.find((one) => one.serverId === server.serverId);
  if (member?.storeId !== server.storeId) return refuse({ code: 'wrongStore', held: server.storeId }, writes);
  const { start, restored } = descriptor;
  const lost = union(command.lost ?? []);
  const outside = lost.find(({ from, to }) => from < start || to > (restored?.end ?? start));
  if (outside !== undefined) return refuse({ code: 'conflict', position: outside.from }, writes);
  const stripe = storedStripes(descriptor.nodeset).find((one) => one?.index === member.stripe);
  return createCopy(server, descriptor, {
    ...(stripe && { stripe }),
    descriptorDigest: digest,
    firstHeld: start,
    localTail: start,
    sealed: false,
    knownCommitted: start,
    // A copy with holes must never take appends, and nothing that it skips may count as stored.
    ...(lost.length > 0 && {
      corrupt: lost,
      localTail: behind(start, lost),
      sealed: true,
      tailAtSeal: start,
    }),
  });
}

function soundDescriptor(view: View, record: LogletRecord): Descriptor | undefined {
  const stored = ignoreCorruption(() => view.descriptor(record.logletId));
  return stored !== undefined && descriptorDigest(stored) === record.descriptorDigest ? stored : undefined;
}

/**
 * Marks the loglet as installed. A sealed copy is marked too: it accepts no more entries, but the mark is
 * still evidence.
 */
function activate(view: View, command: Commands['activate']): Step<Replies['activate']> {
  return onLoglet(view, command, (held) =>
    held.activatedAt === undefined ? { ...held, activatedAt: command.chainVersion } : held,
  );
}

function seal(view: View, command: Commands['seal']): Step<Replies['seal']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) {
    const answer = { ok: false, refusal: entered.refusal } as const;
    return { reply: command.logletIds.map((logletId) => ({ logletId, answer })), writes: [] };
  }
  const writes: Write[] = [...entered.writes];
  const reply = [...new Set(command.logletIds)].map((logletId) => sealOne(view, logletId, writes));
  return { reply, writes };
}

function sealOne(view: View, logletId: LogletId, writes: Write[]): SealedLoglet {
  return answerFor(logletId, () => {
    const held = view.loglet(logletId);
    if (held === undefined) return { ok: false, refusal: notProvisioned(logletId) };
    const sealed = sealedRecord(held);
    // Queue the write before building the answer, which fails if the descriptor is damaged. The copy is then
    // still sealed, but does not count as a responder.
    if (!held.sealed) writes.push(putLoglet(sealed));
    return { ok: true, value: stateOf(view, sealed) };
  });
}

/** Records the tail at the time of the seal. A repair may add entries later, and those prove nothing. */
function sealedRecord(held: LogletRecord): LogletRecord {
  return held.sealed ? held : { ...held, sealed: true, tailAtSeal: held.localTail };
}

/** Makes the end final. This seals the copy and allows every entry below the end to be served. */
function close(view: View, command: Commands['close']): Step<Replies['close']> {
  return onLoglet(view, command, (held) => {
    const refusal = closeRefusal(held, command.close);
    if (refusal) return refusal;
    if (held.close !== undefined) return held;
    return { ...sealedRecord(held), close: command.close, knownCommitted: command.close.end };
  });
}

function closeRefusal(
  held: LogletRecord,
  { end, successor, lossAccepted }: CloseRecord,
): Refusal | undefined {
  if (held.close !== undefined) {
    const same = held.close.end === end && held.close.successor.logletId === successor.logletId;
    return same ? undefined : { code: 'closeDiffers', held: held.close };
  }
  // An end below the acknowledged tail would hide acknowledged entries. That indicates an error elsewhere, so
  // refuse it.
  if (end < held.knownCommitted && lossAccepted !== true) return { code: 'conflict', position: end };
  return undefined;
}

/**
 * Applies a change to one loglet after the fence check. The loglet is not written if the change is refused or
 * returns the same record.
 */
function onLoglet(
  view: View,
  command: { readonly generation: Generation; readonly logletId: LogletId },
  change: (held: LogletRecord) => LogletRecord | Refusal,
): Step<Replies['activate']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const held = view.loglet(command.logletId);
  if (held === undefined) return refuse(notProvisioned(command.logletId), entered.writes);
  const changed = change(held);
  if ('code' in changed) return refuse(changed, entered.writes);
  const writes = changed === held ? entered.writes : [...entered.writes, putLoglet(changed)];
  return done(stateOf(view, changed), writes);
}
