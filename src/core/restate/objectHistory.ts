import { parsePartitionKey } from './invocationId.ts';
import { hashState, labelObject, type ObjectId, type ObjectState } from './objectState.ts';

/** A change of state by a handler. The record names only the invocation, not its object. */
export type Write =
  | { readonly kind: 'set'; readonly invocation: string; readonly name: string; readonly value: Uint8Array }
  | { readonly kind: 'clear'; readonly invocation: string; readonly name: string }
  | { readonly kind: 'clear all'; readonly invocation: string };

/**
 * A replacement of an object's whole state through the admin API, as by `restate state clear` or by a
 * restore.
 */
export interface Edit {
  readonly kind: 'edit';
  readonly service: string;
  readonly object: ObjectId;
  readonly partitionKey: bigint;
  /** If present, Restate ignores the edit unless the object has this version when the edit's turn comes. */
  readonly version?: string;
  readonly state: ObjectState;
}

/** What one record of a partition's log says about a virtual object or a workflow. */
export type Activity =
  | Write
  | Edit
  | {
      readonly kind: 'call';
      readonly invocation: string;
      readonly service: string;
      readonly object: ObjectId;
      readonly handler: string;
      readonly argument: Uint8Array;
      /** The time for which a delayed call is scheduled. */
      readonly runAt?: number;
    }
  | { readonly kind: 'restart'; readonly invocation: string; readonly original: string }
  | { readonly kind: 'start'; readonly invocation: string; readonly deployment: string }
  | { readonly kind: 'end' | 'fail' | 'kill' | 'cancel'; readonly invocation: string };

export interface Stamp {
  readonly lsn: bigint;
  /** In milliseconds, by the clock of the node that appended the record. */
  readonly at: number;
}

/** An invocation of one of the tracked objects. */
export interface Call {
  readonly invocation: string;
  readonly object: ObjectId;
  readonly handler: string;
  /** Unknown until the handler has started. */
  readonly deployment?: string;
  /** The record that made the call. Absent if that record precedes the ones that are read. */
  readonly lsn?: bigint;
  /**
   * The handler had already started when the first record was read, so it may have made some of its changes
   * before.
   */
  readonly wasRunning?: true;
}

/** Finds the object of each record. The records of one log must be added in order. */
export class CallTracker {
  readonly #service: string;
  readonly #isTracked: (label: string) => boolean;
  readonly #calls: Map<string, Call>;
  /** The unfinished invocations of all other objects. */
  readonly #others = new Set<string>();

  constructor(service: string, isTracked: (label: string) => boolean, open: readonly Call[] = []) {
    this.#service = service;
    this.#isTracked = isTracked;
    this.#calls = new Map(open.map((call) => [call.invocation, call]));
  }

  tracks({ service, object }: { readonly service: string; readonly object: ObjectId }): boolean {
    return service === this.#service && this.#isTracked(labelObject(object));
  }

  /**
   * Returns the record's call; `other` if it belongs to another object; or `unknown` if the call was never
   * seen.
   */
  add(activity: Exclude<Activity, Edit>, { lsn }: Stamp): Call | 'other' | 'unknown' {
    const { invocation } = activity;
    if (activity.kind === 'call') {
      const { object, handler } = activity;
      if (this.tracks(activity)) this.#calls.set(invocation, { invocation, object, handler, lsn });
      else this.#others.add(invocation);
    }
    const original = activity.kind === 'restart' ? this.#calls.get(activity.original) : undefined;
    if (original !== undefined)
      this.#calls.set(invocation, { invocation, object: original.object, handler: original.handler, lsn });
    const known = this.#calls.get(invocation);
    if (known === undefined) {
      const isOther = this.#others.has(invocation);
      if (activity.kind === 'end' || activity.kind === 'fail') this.#others.delete(invocation);
      return isOther ? 'other' : 'unknown';
    }
    const call = activity.kind === 'start' ? { ...known, deployment: activity.deployment } : known;
    this.#calls.set(invocation, call);
    return call;
  }
}

export function isWrite(activity: Activity): activity is Write {
  return activity.kind === 'set' || activity.kind === 'clear' || activity.kind === 'clear all';
}

/** One call that wrote to an object, or one edit that took effect. */
export interface Change {
  /** The time of its first write. */
  readonly at: number;
  /** Absent for an edit. */
  readonly call?: Call;
  /** For an edit, the version that it produced. */
  readonly version?: string;
}

/** The changes of an object since a known state, oldest first, and the version to which they lead. */
export interface ReplayResult {
  readonly changes: readonly Change[];
  readonly version: string;
  /**
   * An invocation whose call was never seen wrote to an object with the same partition key, possibly to this
   * one.
   */
  readonly hasUnknownWriter: boolean;
}

interface ReplayState {
  state: Map<string, Uint8Array>;
  readonly changes: Change[];
  /** The edits that wait for their turn. */
  readonly queued: (Stamp & { readonly edit: Edit })[];
  partitionKey?: bigint;
}

/**
 * Applies the records of a service's objects to known states, to learn who changed each object.
 *
 * The result is evidence only if it matches the object's real state. A log also holds records that its
 * partition ignored, such as those of a deposed leader or of a killed invocation, and the records that are
 * read may end early.
 */
export class StateReplay {
  readonly #objects = new Map<string, ReplayState>();
  readonly #tracker: CallTracker;
  readonly #unknownWriters = new Set<bigint>();

  /** `open` lists the unfinished calls at the time of the given states. */
  constructor(service: string, states: ReadonlyMap<string, ObjectState>, open: readonly Call[] = []) {
    for (const [label, state] of states)
      this.#objects.set(label, { state: new Map(state), changes: [], queued: [] });
    this.#tracker = new CallTracker(service, (label) => this.#objects.has(label), open);
  }

  add(activity: Activity, stamp: Stamp): void {
    if (activity.kind === 'edit') {
      const object = this.#tracker.tracks(activity) && this.#objects.get(labelObject(activity.object));
      if (!object) return;
      object.partitionKey = activity.partitionKey;
      object.queued.push({ ...stamp, edit: activity });
      return;
    }
    const call = this.#tracker.add(activity, stamp);
    if (!isWrite(activity) || call === 'other') return;
    if (call === 'unknown') return void this.#unknownWriters.add(parsePartitionKey(activity.invocation));
    const object = this.#objects.get(labelObject(call.object));
    if (object === undefined) return;
    object.partitionKey ??= parsePartitionKey(call.invocation);
    // An edit waits in the object's queue like a call, so it follows the writes of every call that was made
    // before it.
    while ((object.queued[0]?.lsn ?? Infinity) < (call.lsn ?? 0n)) applyNextEdit(object);
    if (object.changes.at(-1)?.call?.invocation !== call.invocation)
      object.changes.push({ at: stamp.at, call });
    if (activity.kind === 'set') object.state.set(activity.name, activity.value);
    else if (activity.kind === 'clear') object.state.delete(activity.name);
    else object.state.clear();
  }

  /** Returns the outcome for each object, by label. Call it after the last record. */
  finish(): Map<string, ReplayResult> {
    return new Map(
      [...this.#objects].map(([label, object]) => {
        while (object.queued.length > 0) applyNextEdit(object);
        const { changes, state, partitionKey } = object;
        const hasUnknownWriter = partitionKey !== undefined && this.#unknownWriters.has(partitionKey);
        return [label, { changes, version: hashState(state), hasUnknownWriter }];
      }),
    );
  }
}

function applyNextEdit(object: ReplayState): void {
  const next = object.queued.shift();
  if (next === undefined) return;
  const { version, state } = next.edit;
  if (version !== undefined && version !== hashState(object.state)) return;
  object.state = new Map(state);
  object.changes.push({ at: next.at, version: hashState(state) });
}
