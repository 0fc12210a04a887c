/** Helpers that make the calls of a port fail, selected by name, either before or after they take effect. */
type Call = (...args: unknown[]) => unknown;

/** Simulates the death of the client's process. The code under test does not catch it. */
export class Killed extends Error {
  constructor() {
    super('killed');
  }
}

/** Returns a proxy of `target` that routes every method call through `lead`. */
export function around<T extends object>(target: T, lead: (name: string, call: () => unknown) => unknown): T {
  return new Proxy(target, {
    get(object, name) {
      const member = Reflect.get(object, name) as unknown;
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => lead(String(name), () => Reflect.apply(member as Call, object, args));
    },
  });
}

/**
 * Simulates a process that dies after a fixed number of calls, counted across all ports that share this
 * object. `lastHappens` decides whether the fatal call takes effect. Every later call fails, so the process
 * does nothing more, whatever was in flight.
 */
export class Life {
  #left: number;
  readonly #lastHappens: boolean;
  calls = 0;

  constructor(calls: number, lastHappens: boolean) {
    this.#left = calls;
    this.#lastHappens = lastHappens;
  }

  get ended(): boolean {
    return this.#left < 0;
  }

  of<T extends object>(port: T): T {
    return around(port, (_, call) => this.#spend(call));
  }

  #spend(call: () => unknown): unknown {
    this.calls += 1;
    this.#left -= 1;
    if (this.#left >= 0) return call();
    if (this.#left < -1 || !this.#lastHappens) return died();
    const done = call();
    if (!(done instanceof Promise)) return died();
    return done.then(() => died());
  }
}

/** Returns a proxy of the port on which every call fails with `error`. */
export function failingWith<T extends object>(port: T, error: Error): T {
  return around(port, () => {
    const failed = died(error) as Promise<never>;
    // A caller that iterates never awaits the promise itself.
    failed.catch(() => undefined);
    return failed;
  });
}

/**
 * Returns a rejected promise that is also a failing async iterable, so that it fits both kinds of port
 * method.
 */
function died(error: Error = new Killed()): unknown {
  const rejected = Promise.reject(error);
  return Object.assign(rejected, { [Symbol.asyncIterator]: () => ({ next: () => rejected }) });
}
