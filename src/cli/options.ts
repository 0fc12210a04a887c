import { parseDurability } from '../core/durability.ts';
import { DrError } from '../core/errors.ts';
import { type LogId, logId, type ServerId, serverId } from '../core/ids.ts';
import type { Replication } from '../core/restate/values.ts';

const UNITS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** The options of one command line, read with their type; a wrong value is a usage error that names its flag. */
export class Options {
  readonly #values: Readonly<Record<string, unknown>>;

  constructor(values: Readonly<Record<string, unknown>>) {
    this.#values = values;
  }

  /** The same, as if these had been given too. */
  with(values: Readonly<Record<string, unknown>>): Options {
    return new Options({ ...this.#values, ...values });
  }

  flag(name: string): boolean {
    return this.#values[name] === true;
  }

  text(name: string): string | undefined {
    const value = this.#values[name];
    return typeof value === 'string' ? value : undefined;
  }

  /** Every use of a repeatable option. */
  texts(name: string): readonly string[] {
    const value = this.#values[name];
    if (Array.isArray(value)) return value.map(String);
    return typeof value === 'string' ? [value] : [];
  }

  /** `a,b` once, or `a` and `b` one by one. */
  servers(name: string): readonly ServerId[] {
    const names = this.texts(name).flatMap((text) => text.split(','));
    return [...new Set(names.filter((one) => one !== ''))].map(serverId);
  }

  required(name: string): string {
    const value = this.text(name);
    if (value === undefined) throw usageError(`${toFlag(name)} is needed.`);
    return value;
  }

  /** A whole number from `least` on. */
  count(name: string, least = 0): number | undefined {
    return this.parsed(name, `a whole number from ${least} on`, (text) => {
      const value = Number(text);
      return /^\d+$/.test(text) && Number.isSafeInteger(value) && value >= least ? value : undefined;
    });
  }

  /** `90s`, `15m`, `2h` or `7d`, in milliseconds. */
  duration(name: string): number | undefined {
    return this.parsed(name, 'a time like 90s, 15m, 2h or 7d', (text) => {
      const [, count = '', unit = ''] = /^([1-9]\d{0,5})([smhd])$/.exec(text) ?? [];
      const ms = UNITS[unit];
      return ms === undefined ? undefined : Number(count) * ms;
    });
  }

  position(name: string): bigint | undefined {
    return this.parsed(name, 'a position', (text) =>
      /^\d{1,19}$/.test(text) && BigInt(text) < 1n << 63n ? BigInt(text) : undefined,
    );
  }

  oneOf<T extends string>(name: string, allowed: readonly T[]): T | undefined {
    return this.parsed(name, allowed.join(', '), (text) => allowed.find((one) => one === text));
  }

  /** `parse` returns `undefined` to reject the text, and the usage error then says what the flag `takes`. */
  parsed<T>(name: string, takes: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = parse(text);
    if (value === undefined) throw usageError(`${toFlag(name)} takes ${takes}, not ${JSON.stringify(text)}.`);
    return value;
  }
}

/** The name of a log as it was typed: nothing is asked about one that no log can have. */
export function parseLogId(name: string): LogId {
  if (/^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/.test(name)) return logId(name);
  throw usageError(
    `A log's name has letters, digits, dot, dash and underscore only, not ${JSON.stringify(name)}.`,
  );
}

/** Where a command takes one log at a time: a second one must not be passed over in silence. */
export function theOnly(logs: readonly string[], options: Options): string {
  const [log] = logs;
  if (log !== undefined && logs.length === 1 && !options.flag('all')) return log;
  throw usageError('Of a Restate cluster, name one log at a time.');
}

/** `all`: each log of this plan, unless one of them has that name. */
export function acceptedLogs(names: readonly string[], logs: readonly LogId[]): ReadonlySet<LogId> {
  const isAll = names.includes('all') && !logs.includes(logId('all'));
  return new Set(isAll ? logs : names.map(logId));
}

export function usageError(message: string): DrError {
  return new DrError('E_USAGE', { message: `${message} Nothing was done.`, context: { problem: message } });
}

/** `reconfigureEvery` → `--reconfigure-every`. */
export function toFlag(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** `{node: 2}`, or `2` for short. */
export function replicationIn(options: Options): Replication | undefined {
  return options.parsed('replication', 'copies by scope, like "{node: 2}"', (text) => {
    const parsed = parseDurability(/^\d+$/.test(text) ? `{node: ${text}}` : text);
    return parsed?.kind === 'scopes' ? parsed.copies : undefined;
  });
}
