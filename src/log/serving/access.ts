import { createHash, randomUUID, timingSafeEqual } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import { toJson } from '../../core/codec/common.ts';
import { DrError, messageOf } from '../../core/errors.ts';
import type { Clock } from '../../system/ports.ts';

/**
 * The permissions of each role, beyond the calls that need no role. Reading and appending are separate,
 * because a producer need not see the entries of others.
 */
const MAY = {
  /** Status, states, chains and metrics; no entries. */
  monitor: ['monitor'],
  read: ['monitor', 'read'],
  append: ['monitor', 'append'],
  operate: ['monitor', 'read', 'append', 'operate'],
} as const satisfies Record<string, readonly string[]>;
export type Role = keyof typeof MAY;
const ROLES = Object.keys(MAY) as Role[];

const SHORTEST_TOKEN = 16;
const CERTIFICATE = 'certificate:';

/** The credentials that a client presented. */
interface ClientCredentials {
  /** The raw `Authorization` header. */
  readonly authorization?: string | undefined;
  /** The common name of a client certificate that a trusted authority signed. */
  readonly certificate?: string | undefined;
}

/** `who` is a name for logs, and never contains the token. */
type Verdict = { readonly verdict: 'granted' | 'weak'; readonly who: string } | { verdict: 'unknown' };

/** Decides which clients may make which calls. */
export interface Access {
  /**
   * Returns `unknown` if the client is not listed, and `weak` if it is listed but its roles do not allow the
   * call.
   */
  check(shown: ClientCredentials, needed: Role): Verdict;
}

interface Entry {
  readonly who: string;
  readonly roles: readonly Role[];
  /** The SHA-256 of the token. Absent for a certificate. */
  readonly digest?: Buffer;
}

/**
 * Parses lines of the form `<roles> <token> [name]` or `<roles> certificate:<common name>`, with
 * comma-separated roles. Empty lines and lines that start with `#` are ignored. A client that matches several
 * lines has the roles of all of them.
 */
export function parseAccess(text: string): Access {
  const lines = text.split('\n').map((line, at) => ({ text: line.trim(), number: at + 1 }));
  const entries = lines.filter((line) => line.text !== '' && !line.text.startsWith('#')).map(parseLine);
  if (entries.length === 0) throw unusable('It has no entries.');
  return {
    check({ authorization, certificate }, needed) {
      const given = digest(/^Bearer (.+)$/i.exec(authorization ?? '')?.[1] ?? '');
      const subject = certificate === undefined ? undefined : CERTIFICATE + certificate;
      // Compare every token, each in constant time, so that timing does not reveal how much of a token was
      // correct.
      const held = entries.filter(({ who, digest }) =>
        digest === undefined ? who === subject : timingSafeEqual(digest, given),
      );
      const enough = held.find(({ roles }) => roles.some((role) => may(role, needed)));
      if (enough !== undefined) return { verdict: 'granted', who: enough.who };
      return held[0] === undefined ? { verdict: 'unknown' } : { verdict: 'weak', who: held[0].who };
    },
  };
}

function may(role: Role, needed: Role): boolean {
  return (MAY[role] as readonly Role[]).includes(needed);
}

function parseLine({ text, number }: { readonly text: string; readonly number: number }): Entry {
  const [, names = '', rest = ''] = /^(\S+)\s+(.+)$/.exec(text) ?? [];
  const roles = names.split(',').flatMap((name) => ROLES.find((role) => role === name) ?? []);
  if (roles.length < names.split(',').length)
    throw unusable(
      `Line ${number} does not begin with a role: ${ROLES.join(', ')}, or several separated by commas.`,
    );
  if (rest.startsWith(CERTIFICATE) && rest !== CERTIFICATE) return { who: rest, roles };
  const [token = '', name = `line ${number}`, ...more] = rest.split(/\s+/);
  if (token.length < SHORTEST_TOKEN || more.length > 0)
    throw unusable(
      `Line ${number} is neither "<roles> <token> [name]", ` +
        `with a token of at least ${SHORTEST_TOKEN} characters, nor "<roles> ${CERTIFICATE}<common name>".`,
    );
  return { who: `token:${name}`, roles, digest: digest(token) };
}

function digest(token: string): Buffer {
  return createHash('sha256').update(token).digest();
}

function unusable(what: string): DrError {
  return new DrError('E_CONFIG', { message: `The token file cannot be used; nothing was started. ${what}` });
}

declare module 'fastify' {
  interface FastifyRequest {
    /**
     * The client's name for logs: `token:alice`, `certificate:alice`, or `local` if no authentication is
     * required.
     */
    who: string;
  }
}

type Caller = Pick<FastifyRequest, 'who' | 'socket'>;

/** The outcome of a change, with any further details. */
export type Outcome = { readonly outcome: 'done' | 'refused' | 'denied' | 'unknown' } & Readonly<
  Record<string, unknown>
>;

/**
 * The audit log. Each change writes two lines with the same id: `begun` before it starts, and then its
 * outcome. A server that is killed in between has still recorded who requested the change. With only a line
 * afterwards, a durable seal could have no recorded author.
 */
export class Audit {
  readonly #server: string;
  readonly #clock: Clock;
  readonly #write: (line: string) => void;

  constructor(server: string, clock: Clock, write: (line: string) => void) {
    this.#server = server;
    this.#clock = clock;
    this.#write = write;
  }

  async record<T>(
    request: FastifyRequest,
    did: { readonly call: string; readonly what: object },
    change: { readonly run: () => Promise<T>; readonly toOutcome: (result: T) => Outcome },
  ): Promise<T> {
    const id = randomUUID();
    this.#line(request, { id, ...did, outcome: 'begun' });
    try {
      const result = await change.run();
      this.#line(request, { id, ...did, ...change.toOutcome(result) });
      return result;
    } catch (error) {
      this.#line(request, { id, ...did, outcome: 'unknown', reason: messageOf(error) });
      throw error;
    }
  }

  /** Records a call that the client was not authorized to make. */
  denied(request: Caller, route: string | undefined): void {
    const call = route?.split('/').at(-1);
    this.#line(request, { id: randomUUID(), call, outcome: 'denied' });
  }

  #line(request: Caller, fields: object): void {
    const { remoteAddress, remotePort } = request.socket;
    const from = remoteAddress === undefined ? 'unix socket' : `${remoteAddress} ${remotePort}`;
    const at = new Date(this.#clock.now()).toISOString();
    this.#write(toJson({ log: 'audit', at, server: this.#server, who: request.who, from, ...fields }));
  }
}
