import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeeds } from './durableFile.ts';

/** Whether what listens there is reached from this machine only. Everything else needs TLS and credentials. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host);
}

/** Whether others on the way can read what is sent there: no secret may be. */
export function isOverheard(url: string): boolean {
  if (!URL.canParse(url)) return false;
  const { protocol, hostname } = new URL(url);
  return protocol === 'http:' && !isLoopback(hostname.replace(/^\[|\]$/g, ''));
}

/** The path in `unix:/run/vlog-dr/s1.sock`, the address of a server behind a unix socket; `undefined` of every other. */
export function parseSocketPath(url: string): string | undefined {
  return /^unix:(?:\/\/)?(\/[^?#]+)$/.exec(url)?.[1];
}

/**
 * Codes of a request that never reached its server: certainly not done. Every other failure without an answer leaves
 * open whether it was; a code too many here would call a compare-and-set that happened undone. So `UND_ERR_DESTROYED` is none:
 * what was under way fails with it, too.
 */
export const NOT_SENT: readonly string[] = [
  'ECONNREFUSED',
  // Of a unix socket that is not there, or that belongs to somebody else.
  'ENOENT',
  'EACCES',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_CLOSED',
];

/** What OpenSSL's codes mean to who reads them at night; the first that fits. */
const MEANINGS: readonly (readonly [RegExp, string])[] = [
  [
    /^CERT_HAS_EXPIRED$/,
    'its certificate has expired, or the clock of this machine runs ahead: renew the certificate, or set the clock',
  ],
  [
    /^CERT_NOT_YET_VALID$/,
    'its certificate is not valid yet, or the clock of this machine runs behind: set the clock',
  ],
  [/ALERT_CERTIFICATE_EXPIRED/, 'it says that our certificate has expired: renew it'],
  [
    /ALERT_(BAD_CERTIFICATE|CERTIFICATE_UNKNOWN|UNKNOWN_CA|CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE)/,
    'it does not take our certificate: expired, of another authority, or none was shown',
  ],
  [/^ERR_TLS_CERT_ALTNAME_INVALID$/, 'its certificate is for another name than this address'],
  [/^(CERT_|ERR_TLS_|ERR_SSL_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|ERR_OSSL_)/, 'certificates do not fit'],
];

/**
 * Why TLS was refused, by us or by the server; `undefined` when that is not what happened. A server that rejects our
 * certificate does so before it reads a request: nothing was done.
 */
export function tlsFailure(codes: readonly string[]): string | undefined {
  for (const [pattern, meaning] of MEANINGS) if (codes.some((code) => pattern.test(code))) return meaning;
  return undefined;
}

/** All codes in an error. A connection tried at several addresses fails with one error for each. */
export function errorCodes(error: unknown): string[] {
  if (!(error instanceof Error)) return [];
  const own = 'code' in error ? [String(error.code)] : [];
  const inner = error instanceof AggregateError ? error.errors : [];
  return [...own, ...[...inner, error.cause].flatMap(errorCodes)];
}

const LOWEST = 10_240;
const TRIES = 1_000;
/** For so long a port is given to nobody else: a server that was killed finds its own free when it is started again. */
const CLAIMED_MS = 3_600_000;

/**
 * Ports that are free now. Held together until all are found, so that no two are the same. None is of those that the
 * kernel gives to outgoing connections: one of them took the port of a server that was down for a moment.
 */
export async function freePorts(count: number): Promise<number[]> {
  const below = await firstOutgoingPort();
  const servers: Server[] = [];
  const ports: number[] = [];
  try {
    for (let tries = 0; ports.length < count && tries < TRIES; tries += 1) {
      const server = createServer();
      servers.push(server);
      const port = randomInt(LOWEST, below);
      server.listen({ host: '127.0.0.1', port });
      if ((await succeeds(once(server, 'listening'))) && (await claim(port))) ports.push(port);
    }
  } finally {
    for (const server of servers) server.close();
  }
  if (ports.length < count) throw new Error(`no ${count} ports are free on loopback`);
  return ports;
}

/** One file for each port that was given away lately, by whichever process of this user. */
async function claim(port: number): Promise<boolean> {
  const claims = join(tmpdir(), `vlog-dr-ports-${process.getuid?.() ?? 0}`);
  const file = join(claims, String(port));
  const claimedAt = (await stat(file).catch(() => undefined))?.mtimeMs ?? 0;
  if (claimedAt > Date.now() - CLAIMED_MS) return false;
  await mkdir(claims, { recursive: true });
  await rm(file, { force: true });
  return await succeeds(writeFile(file, '', { flag: 'wx' }));
}

/** Elsewhere than on Linux, and where there is hardly anything below, what Linux has by default. */
async function firstOutgoingPort(): Promise<number> {
  const text = await readFile('/proc/sys/net/ipv4/ip_local_port_range', 'utf8').catch(() => '');
  const first = Number(text.trim().split(/\s+/)[0]);
  return first > 2 * LOWEST ? first : 32_768;
}
