import type { CommandPath } from '../core/commandPaths.ts';
import { parseDurability } from '../core/durability.ts';
import { usageError } from '../core/errors.ts';
import { type LogId, logId, type ServerId, serverId } from '../core/ids.ts';
import { MIB, parseDuration, parseRate, parseSize, SECOND_MS, splitList } from '../core/quantities.ts';
import type { Replication } from '../core/restate/values.ts';
import type { Declaring, FlagName, ListName, OptionName, ValueName } from './declarations.ts';

/** How a flag reads a duration or a rate. Both values are in milliseconds or bytes. */
interface Scale {
  /** The unit of a number that is given without one. */
  readonly bare?: number;
  readonly least?: number;
}

interface RateScale extends Scale {
  /** The period of the result, and of a size that is given without one. */
  readonly perMs: number;
}

/**
 * The options of one command line. Only the options that the command `Path` declares can be read, and a wrong
 * value is a usage error that names its flag. Code that several commands share names all of them in `Path`.
 */
export class Options<out Path extends CommandPath = CommandPath> {
  readonly #values: Readonly<Record<string, unknown>>;

  constructor(values: Readonly<Record<string, unknown>>) {
    this.#values = values;
  }

  /** Returns a copy with these values added, as if they had been given on the command line. */
  with(values: Readonly<Record<string, unknown>>): Options<Path> {
    return new Options({ ...this.#values, ...values });
  }

  /**
   * For a command that runs the code of another one. The options that only the other command declares are
   * absent.
   */
  forCommand<Other extends CommandPath>(_path: Other): Options<Other> {
    return new Options(this.#values);
  }

  /** Whether any of these options was given. Not for `--no-` flags, which are true by default. */
  has(...names: readonly OptionName<Path>[]): boolean {
    return names.some((name) => this.#values[name] !== undefined);
  }

  /** Throws a usage error if any of these options was given. `problem` follows the flag in the message. */
  refuse(names: readonly OptionName<Path>[], problem: string): void {
    const given = names.find((name) => this.has(name));
    if (given !== undefined) throw usageError(`${toFlag(given)} ${problem}.`);
  }

  flag(name: FlagName<Path>): boolean {
    return this.#values[name] === true;
  }

  text(name: ValueName<Path>): string | undefined {
    const value = this.#values[name];
    return typeof value === 'string' ? value : undefined;
  }

  /** Returns all values of a repeatable option. */
  texts(name: ListName<Path>): readonly string[] {
    const value = this.#values[name];
    if (Array.isArray(value)) return value.map(String);
    return typeof value === 'string' ? [value] : [];
  }

  /** Accepts a comma-separated list (`a,b`), a repeated option, or both. */
  list(name: ListName<Path>): string[] {
    const items = this.texts(name).flatMap(splitList);
    if (items.length === 0 && this.texts(name).length > 0) throw usageError(`${toFlag(name)} needs a value.`);
    return items;
  }

  servers(name: ListName<Path>): readonly ServerId[] {
    return [...new Set(this.list(name))].map(serverId);
  }

  required(name: ValueName<Path>): string {
    const value = this.text(name);
    if (value === undefined) throw usageError(`${toFlag(name)} is required.`);
    return value;
  }

  /** Parses a whole number that is at least `least`. */
  count(name: ValueName<Path>, least = 0): number | undefined {
    return this.parsed(name, `a whole number of at least ${least}`, (text) => {
      const value = Number(text);
      return /^\d+$/.test(text) && Number.isSafeInteger(value) && value >= least ? value : undefined;
    });
  }

  /**
   * `90s`, `15 min`, `1.5h` or `1w`, in milliseconds. By default it needs a unit, and is at least a second.
   */
  duration(name: ValueName<Path>, { bare, least = SECOND_MS }: Scale = {}): number | undefined {
    const minimum = least > 1 ? `, of at least ${least / SECOND_MS}s` : '';
    return this.parsed(name, `a time like 90s, 15m, 1.5h or 7d${minimum}`, (text) =>
      atLeast(least, parseDuration(text, bare)),
    );
  }

  /** `512KiB` or `50MB`, in bytes. */
  size(name: ValueName<Path>): number | undefined {
    return this.parsed(name, 'a size like 50MB or 2GiB', (text) => parseSize(text, 1));
  }

  /** `50MB/s` or `1GiB/h`, in bytes per `perMs`. */
  rate(name: ValueName<Path>, { bare = 1, least = 0, perMs }: RateScale): number | undefined {
    const minimum = least > 0 ? `, of at least ${(least / MIB) * (SECOND_MS / perMs)}MiB/s` : '';
    return this.parsed(name, `bytes per unit of time, like 50MB/s or 2GiB/h${minimum}`, (text) =>
      atLeast(least, parseRate(text, bare, perMs)),
    );
  }

  position(name: ValueName<Path>): bigint | undefined {
    return this.parsed(name, 'a position', (text) =>
      /^\d{1,19}$/.test(text) && BigInt(text) < 1n << 63n ? BigInt(text) : undefined,
    );
  }

  oneOf<T extends string>(name: ValueName<Path>, allowed: readonly T[]): T | undefined {
    return this.parsed(name, allowed.join(', '), (text) =>
      allowed.find((one) => one.toLowerCase() === text.toLowerCase()),
    );
  }

  /** `parse` returns `undefined` to reject the text, and the usage error then says what the flag `takes`. */
  parsed<T>(name: ValueName<Path>, takes: string, parse: (text: string) => T | undefined): T | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = parse(text);
    if (value === undefined) throw usageError(`${toFlag(name)} takes ${takes}, not ${JSON.stringify(text)}.`);
    return value;
  }
}

function atLeast(least: number, value: number | undefined): number | undefined {
  return value !== undefined && value >= least ? value : undefined;
}

/** Validates a log name from the command line, so that no request is sent for an invalid name. */
export function parseLogId(name: string): LogId {
  if (/^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/.test(name)) return logId(name);
  throw usageError(
    'A log name may contain only letters, digits, dots, dashes and underscores, ' +
      `so ${JSON.stringify(name)} is not valid.`,
  );
}

/** For commands that take one log at a time. A second log is an error, so that it is not silently ignored. */
export function theOnly(logs: readonly string[], options: Options<Declaring<'all'>>): string {
  const [log] = logs;
  if (log !== undefined && logs.length === 1 && !options.flag('all')) return log;
  throw usageError('For a Restate cluster, specify one log at a time.');
}

/** `reconfigureEvery` → `--reconfigure-every`. */
export function toFlag(name: string): string {
  return `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Parses `--replication`, which is `{node: 2}` or the shorthand `2`. */
export function replicationIn(options: Options<Declaring<'replication'>>): Replication | undefined {
  return options.parsed('replication', 'copies by scope, like "{node: 2}"', (text) => {
    const parsed = parseDurability(/^\d+$/.test(text) ? `{node: ${text}}` : text);
    return parsed?.kind === 'scopes' ? parsed.copies : undefined;
  });
}
