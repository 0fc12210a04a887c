import type { LogId } from '../../core/ids.ts';
import type { Alarm, AlarmKind, FollowEvent } from './status.ts';

/**
 * The active alarms. Each is reported when it is raised and when it clears, but not when only its message
 * changes.
 */
export class Alarms {
  readonly #standing = new Map<string, Alarm>();
  readonly #notify: (event: FollowEvent) => void;

  constructor(emit: (event: FollowEvent) => void) {
    this.#notify = emit;
  }

  raise(kind: AlarmKind, logId: LogId | null, message: string): void {
    const key = keyOf(kind, logId);
    if (this.#standing.has(key)) return;
    const alarm = { kind, logId, message };
    this.#standing.set(key, alarm);
    this.#notify({ event: 'alarm', ...alarm });
  }

  clear(logId: LogId | null, ...kinds: readonly AlarmKind[]): void {
    for (const kind of kinds) {
      const alarm = this.#standing.get(keyOf(kind, logId));
      if (alarm === undefined) continue;
      this.#standing.delete(keyOf(kind, logId));
      this.#notify({ event: 'cleared', ...alarm });
    }
  }

  /** Reports an irreversible event, which does not become an active alarm. */
  once(kind: AlarmKind, logId: LogId | null, message: string): void {
    this.#notify({ event: 'alarm', kind, logId, message });
  }

  all(): Alarm[] {
    return [...this.#standing.values()];
  }
}

function keyOf(kind: AlarmKind, logId: LogId | null): string {
  return `${kind} ${logId ?? ''}`;
}
