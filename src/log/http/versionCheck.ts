import { DrError } from '../../core/errors.ts';
import type { ServerId } from '../../core/ids.ts';
import { type Call, type Reply, toFailure } from './connection.ts';

/** The oldest release whose servers this client can use. */
const OLDEST = { major: 0, minor: 8, name: '0.8.0' };

/** Throws unless the reply shows a supported server. `probe` is the request that got this reply. */
type Judge = (probe: Call, reply: Reply) => void;

/**
 * Holds back the calls to one server until a probe has shown that its release is supported (protocol §3).
 *
 * An old server is refused with a `DrError`, which stops the command. It must never be a `PortError`, because
 * callers count those as unreachable servers, whose data an operator may give up.
 */
export class VersionCheck {
  readonly #path: string;
  readonly #judge: Judge;
  #reply: Promise<Reply> | undefined;
  #hasPassed = false;

  constructor(path: string, judge: Judge) {
    this.#path = path;
    this.#judge = judge;
  }

  /**
   * Resolves when the call may be sent. Concurrent calls share one probe. If the probe fails, the call was not
   * sent, so its outcome is never unknown.
   */
  async before({ subject }: Call, send: (probe: Call) => Promise<Reply>): Promise<void> {
    if (this.#hasPassed) return;
    const probe = { subject, path: this.#path };
    this.#reply ??= send(probe).finally(() => {
      this.#reply = undefined;
    });
    const reply = await this.#reply.catch((error: unknown) => Promise.reject(toFailure(probe, error)));
    this.#judge(probe, reply);
    this.#hasPassed = true;
  }

  /** Call this after a failed request, because the server may return with another release. */
  expire(): void {
    this.#hasPassed = false;
  }
}

/** Every release of the LogServer reports its `software` as `vlog-dr MAJOR.MINOR.PATCH`. */
export function assertSupportedLogServer(serverId: ServerId, software: string): void {
  const version = /^vlog-dr (\d+)\.(\d+)\./.exec(software);
  if (version === null) return;
  const [major, minor] = [Number(version[1]), Number(version[2])];
  if (major < OLDEST.major || (major === OLDEST.major && minor < OLDEST.minor))
    throw tooOld(`LogServer ${serverId} runs ${software}`, { servers: [serverId] });
}

/**
 * A MetaStore server reports no version, so an old one is recognized by its lack of this route. The servers of
 * 0.7.0 and 0.8.0 have the same protocol, so both pass.
 */
export const NEWEST_METASTORE_ROUTE = '/v1/restore';

export function oldMetaStoreServer(url: string): DrError {
  return tooOld(`The MetaStore server at ${url} runs a release before ${OLDEST.name}`, { url });
}

export function isTooOld(error: unknown): error is DrError {
  return error instanceof DrError && error.code === 'E_VERSION_TOO_OLD';
}

function tooOld(problem: string, context: Record<string, unknown>): DrError {
  return new DrError('E_VERSION_TOO_OLD', {
    message: `${problem}, which this release cannot use. First upgrade it to ${OLDEST.name}.`,
    hint:
      'The server is running, so do not declare it lost or format its disk. ' +
      `Use vlog-dr ${OLDEST.name} until every server runs that release, and then run this command again.`,
    context,
  });
}
