import type { Scheduler } from './scheduler.ts';

/** A line-by-line trace of a run. It records nothing unless `told` is set. */
export class Story {
  readonly lines: string[] = [];
  readonly #scheduler: Scheduler;
  readonly #told: boolean;

  constructor(scheduler: Scheduler, told: boolean) {
    this.#scheduler = scheduler;
    this.#told = told;
  }

  /** Takes a function so that the text is built only if tracing is on. Most runs are not traced. */
  tell(line: () => string): void {
    if (this.#told) this.lines.push(`${this.#scheduler.elapsed.toFixed(3).padStart(12)} ${line()}`);
  }

  /** Formats a value as a short string. */
  brief(value: unknown): string {
    const text = JSON.stringify(value, shorten) ?? 'done';
    return text.length > 160 ? `${text.slice(0, 157)}…` : text;
  }
}

function shorten(key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value);
  if (value instanceof Uint8Array) return new TextDecoder().decode(value.slice(0, 24));
  if (key === 'descriptor' || key === 'descriptorDigest' || key === 'digest') return undefined;
  return value;
}
