import { type Clock, withMethods } from './ports.ts';

/** A slow call delays the other callers by at most this long. */
const LONGEST_HOLD_MS = 2_000;

type AsyncMethod<T> = {
  [Name in keyof T]: T[Name] extends (...args: never[]) => Promise<unknown> ? Name : never;
}[keyof T];

/**
 * Wraps a port so that concurrent calls of these methods return together, when none is left in progress.
 * Callers that entered together then leave together, and their next calls to the servers can share a batch.
 * Otherwise they leave a few at a time, and each group needs its own requests. A single caller never waits.
 */
export function answerTogether<T extends object>(
  port: T,
  methods: readonly AsyncMethod<T>[],
  clock: Pick<Clock, 'sleep'>,
): T {
  const held: (() => void)[] = [];
  let running = 0;
  let timer: AbortController | undefined;
  const release = (): void => {
    timer?.abort();
    timer = undefined;
    for (const resume of held.splice(0)) resume();
  };
  const together = async (request: () => Promise<unknown>): Promise<unknown> => {
    running += 1;
    try {
      return await request();
    } finally {
      running -= 1;
      const released = new Promise<void>((resume) => held.push(resume));
      if (running === 0) release();
      else if (timer === undefined) {
        timer = new AbortController();
        clock.sleep(LONGEST_HOLD_MS, timer.signal).then(release, () => undefined);
      }
      await released;
    }
  };
  const wrapped = methods.map((name) => {
    const method = port[name] as (...args: unknown[]) => Promise<unknown>;
    return [name, (...args: unknown[]) => together(() => method.apply(port, args))];
  });
  return withMethods(port, Object.fromEntries(wrapped));
}
