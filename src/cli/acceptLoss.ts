import { type AcceptedLoss, expandAll } from '../core/consent.ts';
import type { LogId } from '../core/ids.ts';
import type { Declaring } from './declarations.ts';
import type { Options } from './options.ts';

interface Syntax {
  /** `every log`: see `expandAll`. `a name`: the word is compared like any other. */
  readonly all: 'every log' | 'a name';
  /** Whether one value may hold several names, separated by commas. */
  readonly isList: boolean;
}

/**
 * How each job reads `--accept-loss`. Widening an entry would make a released command line give up data that
 * it used to protect.
 */
const SYNTAX = {
  'rebuild-metastore': { all: 'every log', isList: true },
  seal: { all: 'every log', isList: true },
  verify: { all: 'every log', isList: true },
  'restore --to': { all: 'every log', isList: true },
  'restore LOG': { all: 'a name', isList: true },
  // The plan asks for one consent for the whole cluster, and calls it `all`.
  'restore --from volumes': { all: 'a name', isList: true },
  // The name of a Kafka consumer group may contain a comma.
  'restore --resume-subscriptions': { all: 'a name', isList: false },
  retire: { all: 'a name', isList: true },
  'log create': { all: 'a name', isList: false },
  'standby promote': { all: 'a name', isList: true },
} as const satisfies Record<string, Syntax>;

export type LossJob = keyof typeof SYNTAX;

interface ParsedLoss extends AcceptedLoss {
  /** The names as they were typed. */
  readonly names: readonly string[];
  /** The logs that are given up in a plan for these logs. A mistyped name stays, so that it can be reported. */
  expand(logs: readonly LogId[]): ReadonlySet<LogId>;
}

/** The only reader of `--accept-loss`. */
export function parseAcceptLoss(options: Options<Declaring<'acceptLoss'>>, job: LossJob): ParsedLoss {
  const { all, isList } = SYNTAX[job];
  const names = isList ? options.list('acceptLoss') : options.texts('acceptLoss');
  const expand = <Name extends string>(logs: readonly Name[]): ReadonlySet<Name> =>
    all === 'every log' ? expandAll(names, logs) : new Set(names as readonly Name[]);
  return { names, expand, has: (subject) => expand([subject]).has(subject) };
}
