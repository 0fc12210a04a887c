import type { LogletId } from '../../../core/ids.ts';
import type { Clock } from '../../../system/ports.ts';
import type { PausedLoglet, Refusal } from '../../logServer.ts';
import { enterData, notProvisioned, type Step } from '../../server/machine/commands.ts';
import type { LogletRecord, Write } from '../../server/store.ts';
import type { FetchedView } from './view.ts';
import type { PauseMarker, StoredLoglet } from './znodes.ts';

/** Returns the record of a loglet that accepts appends, or the reason why it accepts none. */
export function findAppendable(view: FetchedView, logletId: LogletId): StoredLoglet | Refusal {
  const barred = enterData(view);
  if (barred) return barred;
  const stored = view.storedLoglet(logletId);
  const descriptor = view.descriptor(logletId);
  if (stored === undefined || descriptor === undefined) return notProvisioned(logletId);
  const { sealed, localTail, activatedAt } = stored.value;
  if (sealed) return { code: 'sealed', localTail };
  // An append writes to this store alone, which is a commit quorum only of a ZooKeeper loglet.
  if (descriptor.kind !== 'zookeeper')
    return { code: 'sequencerGone', incarnation: descriptor.sequencer.incarnation };
  return activatedAt === undefined ? { code: 'notActivated', logletId } : stored;
}

/**
 * Pauses loglets with a marker in their records (`protocol.md` §10). Every other write to a record removes
 * the marker, so a marker that is still there at the resume proves that nothing was appended. Clocks only
 * limit how long other clients wait for a marker whose owner was killed.
 */
export class Pauses {
  readonly #clock: Clock;
  readonly #firstSeen = new Map<LogletId, { readonly id: string; readonly at: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the record has a marker that this client has not yet seen for its whole duration. */
  isInEffect({ value: { logletId }, pause }: StoredLoglet): boolean {
    if (pause === undefined) {
      this.#firstSeen.delete(logletId);
      return false;
    }
    const known = this.#firstSeen.get(logletId);
    const seen = known?.id === pause.id ? known : { id: pause.id, at: this.#clock.now() };
    this.#firstSeen.set(logletId, seen);
    // The clock may jump backwards, which must not prolong the wait.
    return Math.abs(this.#clock.now() - seen.at) < pause.forMs;
  }

  pause(view: FetchedView, marker: PauseMarker, logletIds: readonly LogletId[]): Step<PausedLoglet[]> {
    return changeEach(logletIds, (logletId) => {
      const stored = findAppendable(view, logletId);
      if ('code' in stored) return stored;
      if (stored.pause?.id !== marker.id && this.isInEffect(stored)) return { code: 'notPaused' };
      return { ...stored.value, pause: marker };
    });
  }

  resume(view: FetchedView, pauseId: string, logletIds: readonly LogletId[]): Step<PausedLoglet[]> {
    return changeEach(logletIds, (logletId) => {
      const stored = findAppendable(view, logletId);
      return 'code' in stored || stored.pause?.id !== pauseId ? { code: 'notPaused' } : stored.value;
    });
  }
}

function changeEach(
  logletIds: readonly LogletId[],
  change: (logletId: LogletId) => (LogletRecord & { readonly pause?: PauseMarker }) | Refusal,
): Step<PausedLoglet[]> {
  const writes: Write[] = [];
  const reply = logletIds.map((logletId): PausedLoglet => {
    const record = change(logletId);
    if ('code' in record) return { logletId, answer: { ok: false, refusal: record } };
    writes.push({ write: 'loglet', record });
    return { logletId, answer: { ok: true, value: { tail: record.localTail } } };
  });
  return { reply, writes };
}
