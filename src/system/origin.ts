import { PortError } from '../core/errors.ts';

/** The parts of a cluster that can fail to answer. */
export type Part = 'logServer' | 'metaStore' | 'repository';

const origins = new WeakMap<PortError, Part>();

/** Returns the part that an error came from, if it was thrown by a port that `from` wrapped. */
export function originOf(error: PortError): Part | undefined {
  return origins.get(error);
}

/**
 * Wraps a port so that its errors are attributed to `part`. This lets main report which part did not answer.
 */
export function from<T extends object>(part: Part, port: T): T {
  return new Proxy(port, {
    get: (target, key) => {
      const member: unknown = Reflect.get(target, key, target);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => watched(part, Reflect.apply(member, target, args));
    },
  });
}

/** Like `from`, for a port that is still being opened. A failure to open it is also attributed to `part`. */
export async function openedFrom<T extends object>(part: Part, opening: Promise<T>): Promise<T> {
  return from(part, await opening.catch((error: unknown) => rethrow(part, error)));
}

function watched(part: Part, answer: unknown): unknown {
  if (answer instanceof Promise) return answer.catch((error: unknown) => rethrow(part, error));
  return isAsyncIterable(answer) ? items(part, answer) : answer;
}

async function* items(part: Part, source: AsyncIterable<unknown>): AsyncGenerator<unknown> {
  try {
    yield* source;
  } catch (error) {
    rethrow(part, error);
  }
}

function rethrow(part: Part, error: unknown): never {
  if (error instanceof PortError) origins.set(error, part);
  throw error;
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value;
}
