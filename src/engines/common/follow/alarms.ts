import { sumBy } from '../../../core/compare.ts';
import type { LogId } from '../../../core/ids.ts';
import type { AlarmKind } from './status.ts';

export interface Alarm<Kind extends string = AlarmKind> {
  readonly kind: Kind;
  readonly logId: LogId | null;
  /** The code of the finding that the alarm reports. Each code has an alarm of its own. */
  readonly finding?: string;
  readonly message: string;
}

type AlarmListener<Kind extends string> = (
  event: Alarm<Kind> & { readonly event: 'alarm' | 'cleared' },
) => void;

/**
 * The active alarms. Each is reported when it is raised and when it clears, but not when only its message
 * changes.
 */
export class Alarms<Kind extends string = AlarmKind> {
  readonly #standing = new Map<string, Alarm<Kind>>();
  readonly #cleared = new Map<Kind, number>();
  readonly #notify: AlarmListener<Kind>;

  constructor(emit: AlarmListener<Kind>) {
    this.#notify = emit;
  }

  raise(kind: Kind, logId: LogId | null, message: string): void {
    const key = keyOf(kind, logId);
    if (this.#standing.has(key)) return;
    const alarm = { kind, logId, message };
    this.#standing.set(key, alarm);
    this.#notify({ event: 'alarm', ...alarm });
  }

  /** Like `raise`, but an active alarm takes the new message. */
  update(kind: Kind, logId: LogId | null, message: string): void {
    this.raise(kind, logId, message);
    this.#standing.set(keyOf(kind, logId), { kind, logId, message });
  }

  /** Makes these the only active alarms of their kind. */
  replaceAll(kind: Kind, alarms: readonly Omit<Alarm<Kind>, 'kind'>[]): void {
    const current = new Map(alarms.map((one) => [keyOf(kind, one.logId, one.finding), { kind, ...one }]));
    for (const [key, alarm] of current) {
      const isNew = !this.#standing.has(key);
      this.#standing.set(key, alarm);
      if (isNew) this.#notify({ event: 'alarm', ...alarm });
    }
    for (const [key, alarm] of this.#standing)
      if (alarm.kind === kind && !current.has(key)) this.#remove(key, alarm);
  }

  /** Whether this alarm is active for the cluster as a whole. */
  has(kind: Kind): boolean {
    return this.#standing.has(keyOf(kind, null));
  }

  clear(logId: LogId | null, ...kinds: readonly Kind[]): void {
    for (const kind of kinds) {
      const alarm = this.#standing.get(keyOf(kind, logId));
      if (alarm !== undefined) this.#remove(keyOf(kind, logId), alarm);
    }
  }

  /** How often alarms of these kinds have cleared so far. */
  countCleared(...kinds: readonly Kind[]): number {
    return sumBy(kinds, (kind) => this.#cleared.get(kind) ?? 0);
  }

  clearAll(): void {
    for (const { kind } of this.all()) this.replaceAll(kind, []);
  }

  /** Reports an irreversible event, which does not become an active alarm. */
  once(kind: Kind, logId: LogId | null, message: string): void {
    this.#notify({ event: 'alarm', kind, logId, message });
  }

  all(): Alarm<Kind>[] {
    return [...this.#standing.values()];
  }

  #remove(key: string, alarm: Alarm<Kind>): void {
    this.#standing.delete(key);
    this.#cleared.set(alarm.kind, this.countCleared(alarm.kind) + 1);
    this.#notify({ event: 'cleared', ...alarm });
  }
}

function keyOf(kind: string, logId: LogId | null, finding = ''): string {
  return `${kind} ${logId ?? ''} ${finding}`;
}
