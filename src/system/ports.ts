/** Time. Injected, so that a simulation can run the same code in virtual time. */
export interface Clock {
  /** Milliseconds since 1970. May jump; never used to order events. */
  now(): number;
  /**
   * Milliseconds since an arbitrary moment. It does not jump. A clock whose `now` never jumps may omit it.
   */
  monotonic?(): number;
  /** Resolves after `ms`, or rejects with the signal's reason as soon as it is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

/** Returns a clock for measuring durations. Its `now` never jumps, and is not a date. */
export function steadyClock(clock: Clock): Clock {
  return { now: () => clock.monotonic?.() ?? clock.now(), sleep: (ms, signal) => clock.sleep(ms, signal) };
}

/** A larger difference between two clocks is reported. */
export const MAX_SKEW_MS = 5_000;

/** The offset of a server's clock from ours. */
export interface ClockReading {
  /** The server, such as `LogServer s1` or `etcd at …`. */
  readonly of: string;
  readonly aheadMs: number;
}

/** Randomness. Injected, so that a simulation can replay a run from its seed. */
export interface Random {
  /** A new ULID: sortable by time of creation, unique. */
  ulid(): string;
  /** A new UUID (version 4). */
  uuid(): string;
  /** A whole number in [0, bound). */
  below(bound: number): number;
}

/** Reports the progress of an operation on stderr. Results are returned, never reported here. */
export interface Reporter {
  /** Begins a stage. Calling `done` or `failed` on the result ends it. */
  stage(title: string): {
    update(detail: string): void;
    done(detail?: string): void;
    /** Ends the stage without leaving a line. Only a terminal can do that. */
    dismiss?(): void;
    failed(detail: string): void;
  };
  /** Prints one informational line immediately. */
  note(message: string): void;
  warn(message: string): void;
  /** Prints whole lines without formatting them, for guided procedures. */
  text(lines: string): void;
}

/** The ports of an operation that only waits and reports. Every other context includes them. */
export interface Runtime {
  readonly clock: Clock;
  readonly reporter: Reporter;
}

export const silentReporter: Reporter = {
  stage: () => ({ update: () => {}, done: () => {}, failed: () => {} }),
  note: () => {},
  warn: () => {},
  text: () => {},
};

export interface Choice {
  readonly value: string;
  readonly title: string;
  readonly consequence?: string;
}

/** A question in a guided recovery. The operator can also ask for an explanation, go back, or stop. */
export interface GuidedQuestion {
  readonly kind: 'choose' | 'many' | 'text' | 'typed';
  readonly message: string;
  /** For `choose` and `many`. */
  readonly choices?: readonly Choice[];
  /** The answer that is offered first. */
  readonly initial?: string;
  /** For `typed`: the exact word that must be typed. */
  readonly word?: string;
  /** Explains why the question is asked and what each answer does. Shown on `?`. */
  readonly explanation: string;
  readonly canGoBack: boolean;
  /** The flag that answers this question non-interactively. */
  readonly flag: string;
}

export type GuidedReply =
  | { readonly kind: 'answer'; readonly value: string | readonly string[] }
  | { readonly kind: 'back' }
  /** The operator wants to continue later. */
  | { readonly kind: 'stop' };

/**
 * Asks the operator questions, but only in an interactive session. Otherwise a command names the flag to pass
 * instead.
 */
export interface Prompter {
  /** True if stdin is a terminal and neither `--no-input` nor `CI` is set. */
  readonly interactive: boolean;
  /** Asks the operator to type a word. Resolves to whether exactly that word was typed. */
  typed(question: { message: string; word: string; flag: string }): Promise<boolean>;
  text(question: { message: string; flag: string }): Promise<string>;
  /** Asks a yes-or-no question. The default is no. */
  confirm(question: { message: string; flag: string }): Promise<boolean>;
  /** The answer to a `typed` question is the typed text, whether or not it is the right word. */
  guided(question: GuidedQuestion): Promise<GuidedReply>;
}

/** One Prometheus metric. Names are permanent, because dashboards and alert rules use them. */
export interface Metric {
  readonly name: string;
  readonly help: string;
  readonly type: 'gauge' | 'counter';
  readonly samples: readonly { readonly labels: Readonly<Record<string, string>>; readonly value: number }[];
}

/**
 * Returns `port` with some methods replaced. The other methods are defined on its class and use its private
 * state, so they are bound to it instead of copied.
 */
export function withMethods<T extends object>(port: T, methods: Partial<T>): T {
  return new Proxy(port, {
    get: (target, name) => {
      const member: unknown = Reflect.get(name in methods ? methods : target, name);
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
}
