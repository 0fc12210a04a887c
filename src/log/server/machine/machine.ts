import { without } from '../../../core/archive.ts';
import { type Descriptor, descriptorDigest } from '../../../core/descriptor.ts';
import { compareGenerations, type Generation, sameGeneration } from '../../../core/generation.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import type { CloseRecord, LogTrim } from '../../../core/logletState.ts';
import type { Refusal, SealedLoglet } from '../../LogServer.ts';
import type { LogletRecord, View, Write } from '../store.ts';
import { ignoreCorruption } from '../store.ts';
import {
  answerFor,
  begun,
  type CommandKind,
  type Commands,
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
import { noteCorrupt, provisionCopy, repair, store } from './data.ts';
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
 * The LogServer as a pure function: what a command comes to, given what is stored. Whoever calls it makes the writes
 * durable, and only then sends the reply. Rules: `protocol.md` §1 (stores and generations), §3 (store, repair, close,
 * trim), §5 (the fence).
 */
export function step<Kind extends CommandKind>(
  view: View,
  kind: Kind,
  command: Commands[Kind],
): Step<Replies[Kind]> {
  return HANDLERS[kind](view, command);
}

/** Takes a generation that is greater than, or the same as, the one held. Only `admit` gives a first one. */
function adopt(view: View, { generation }: Commands['adopt']): Step<Replies['adopt']> {
  const entered = enterControl(view, generation);
  return entered.refusal ? refuse(entered.refusal) : done(entered.server, entered.writes);
}

function admit(view: View, { generation, storeId }: Commands['admit']): Step<Replies['admit']> {
  const server = view.server();
  if (server.retired) return refuse({ code: 'retired' });
  // The operator looked at one disk; another one may stand here by now, and it has forgotten other things.
  if (server.storeId !== storeId) return refuse({ code: 'wrongStore', held: server.storeId });
  if (server.generation !== undefined) {
    if (sameGeneration(server.generation, generation)) return done(server);
    return refuse({ code: 'alreadyAdmitted', held: server.generation });
  }
  const tooFar = refusalOfJump(generation);
  if (tooFar !== undefined) return refuse(tooFar);
  const record = { ...server, generation };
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
 * Records the trim point, then lets go of what lies below it. A trim point never falls, unless a recovery that did not hear of it
 * let the log go on below it. So one of an earlier generation deletes nothing any more.
 */
function trim(view: View, command: Commands['trim']): Step<Replies['trim']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const { logId, trimPoint, generation } = command;
  // A damaged record keeps what it has; it must not keep the others from being trimmed.
  const records = [...view.logletsOf(logId)].flatMap((id) => ignoreCorruption(() => view.loglet(id)) ?? []);
  const held = view.trim(logId);
  const isRetained = held !== undefined && held.trimPoint >= trimPoint && !isOverruled(view, held, records);
  const retained: LogTrim = isRetained ? held : { logId, trimPoint, generation };
  const writes: Write[] = [...entered.writes];
  if (!isRetained) writes.push({ write: 'trim', trim: retained });
  const below = sameGeneration(retained.generation, generation) ? retained.trimPoint : trimPoint;
  for (const record of records) writes.push(...trimmed(record, below));
  return done(retained, writes);
}

/** A later generation began a loglet below it. */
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

/** Only what this store itself knows to be committed is let go: quarantine and undecided tails outlive a trim. */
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
 * Deletes a loglet. One that is open and active takes entries: it is no orphan, whatever the caller believes, so it
 * must be sealed first.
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

/** Writes the descriptor. Repeating it is fine at any later time; another one for the same loglet never is. */
function provision(view: View, command: Commands['provision']): Step<Replies['provision']> {
  const entered = enterControl(view, command.generation);
  if (entered.refusal) return refuse(entered.refusal);
  const { server, writes } = entered;
  const { descriptor } = command;
  // Its generation is not taken either: it would lock this cluster's own control plane out.
  if (descriptor.clusterId !== server.clusterId)
    return refuse({ code: 'wrongCluster', held: server.clusterId });
  const digest = descriptorDigest(descriptor);
  const held = view.loglet(descriptor.logletId);
  if (held !== undefined) {
    if (held.descriptorDigest !== digest)
      return refuse({ code: 'descriptorDiffers', heldDigest: held.descriptorDigest }, writes);
    // The digest says that it is the one that was there: what was damaged is healed, and the copy is what it was.
    const healed: Write[] = soundDescriptor(view, held) ? [] : [{ write: 'descriptor', descriptor }];
    return done({ ...toBareState(held), descriptor }, [...writes, ...healed]);
  }
  // The store counts, not the server: on a replaced disk the nodeset's promise would be empty.
  const member = descriptor.nodeset.find((one) => one.serverId === server.serverId);
  if (member?.storeId !== server.storeId) return refuse({ code: 'wrongStore', held: server.storeId }, writes);
  const { start } = descriptor;
  return begun(server, descriptor, {
    descriptorDigest: digest,
    firstHeld: start,
    localTail: start,
    sealed: false,
    knownCommitted: start,
  });
}

function soundDescriptor(view: View, record: LogletRecord): Descriptor | undefined {
  const stored = ignoreCorruption(() => view.descriptor(record.logletId));
  return stored !== undefined && descriptorDigest(stored) === record.descriptorDigest ? stored : undefined;
}

/** Marks the loglet as installed, also on a sealed copy: the mark is evidence even when it takes no entries any more. */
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
    // Before the answer, which fails where the descriptor is damaged: the copy ends all the same, and is no responder.
    if (!held.sealed) writes.push(putLoglet(sealed));
    return { ok: true, value: stateOf(view, sealed) };
  });
}

/** Remembers what it held then: repair may add to the copy later, and what it adds proves nothing. */
function sealedRecord(held: LogletRecord): LogletRecord {
  return held.sealed ? held : { ...held, sealed: true, tailAtSeal: held.localTail };
}

/** The end is final: seals, and everything below it may be served. */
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
  // Ending below what the sequencer acknowledged would hide acknowledged entries: someone is wrong, and it shows here.
  if (end < held.knownCommitted && lossAccepted !== true) return { code: 'conflict', position: end };
  return undefined;
}

/** Runs a change of one loglet behind the fence; a refusal or the same record writes nothing of it. */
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
