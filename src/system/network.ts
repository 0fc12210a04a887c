import { randomInt, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
// The claim of a port need not be durable, because it means nothing after a reboot.
import { lstat, mkdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeeds } from './durableFile.ts';
import { readText } from './input.ts';

/** Checks whether a host is reachable only from this machine. Every other host needs TLS and credentials. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host);
}

/** Checks whether traffic to a URL crosses the network unencrypted. No secret may be sent to such a URL. */
export function isOverheard(url: string): boolean {
  if (!URL.canParse(url)) return false;
  const { protocol, hostname } = new URL(url);
  return protocol === 'http:' && !isLoopback(hostname.replace(/^\[|\]$/g, ''));
}

/**
 * Returns the path of a unix socket address such as `unix:/run/vlog-dr/s1.sock`, or `undefined` for any other
 * address.
 */
export function parseSocketPath(url: string): string | undefined {
  return /^unix:(?:\/\/)?(\/[^?#]+)$/.exec(url)?.[1];
}

/**
 * The error codes which guarantee that a request never reached its server, and so had no effect. After any
 * other failure without a response, the outcome is unknown. A wrong code in this list would report a
 * successful compare-and-set as failed. `UND_ERR_DESTROYED` is not listed, because requests in flight also
 * fail with it.
 */
export const NOT_SENT: readonly string[] = [
  'ECONNREFUSED',
  // These two mean that a unix socket is missing or belongs to another user.
  'ENOENT',
  'EACCES',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_CLOSED',
];

/** Explanations of OpenSSL's error codes for operators. The first match is used. */
const MEANINGS: readonly (readonly [RegExp, string])[] = [
  [
    /^CERT_HAS_EXPIRED$/,
    "its certificate has expired, or this machine's clock is ahead: renew the certificate, " +
      'or correct the clock',
  ],
  [
    /^CERT_NOT_YET_VALID$/,
    "its certificate is not valid yet, or this machine's clock is behind: correct the clock",
  ],
  [/^CLIENT_CERT_EXPIRED$/, 'renew the certificate, or correct the clock'],
  [/ALERT_CERTIFICATE_EXPIRED/, 'it reports that the client certificate has expired: renew the certificate'],
  [
    /ALERT_(BAD_CERTIFICATE|CERTIFICATE_UNKNOWN|UNKNOWN_CA|CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE)/,
    'it rejected the client certificate, which is expired, missing, or issued by another CA',
  ],
  [/^ERR_TLS_CERT_ALTNAME_INVALID$/, 'its certificate is for a different name than this address'],
  [
    /^(CERT_|ERR_TLS_|ERR_SSL_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|ERR_OSSL_)/,
    'the TLS certificates could not be verified',
  ],
];

/**
 * Explains why we or the server refused the TLS connection, or returns `undefined` for any other failure. A
 * server rejects our certificate before it reads the request, so the request had no effect.
 */
export function tlsFailure(codes: readonly string[]): string | undefined {
  for (const [pattern, meaning] of MEANINGS) if (codes.some((code) => pattern.test(code))) return meaning;
  return undefined;
}

/** Returns the end of a certificate's validity, if that has passed. The certificate is in PEM format. */
export function findExpiry(certificate: string | undefined): string | undefined {
  if (!certificate) return undefined;
  const { validTo } = new X509Certificate(certificate);
  return Date.parse(validTo) < Date.now() ? validTo : undefined;
}

/**
 * Many servers reject a client certificate by closing the connection without a reason. Returns the error for
 * such a connection if ours has expired. It counts as a TLS failure, so do not use it if a change may have been sent.
 */
export function explainClosedConnection(certificate: string | undefined): Error | undefined {
  const expiry = findExpiry(certificate);
  if (expiry === undefined) return undefined;
  const message = `the server closed the connection, and the client certificate expired on ${expiry}`;
  return Object.assign(new Error(message), { code: 'CLIENT_CERT_EXPIRED' });
}

export function isClosedConnection(error: unknown): boolean {
  return errorCodes(error).some((code) => ['UND_ERR_SOCKET', 'ECONNRESET', 'EPIPE'].includes(code));
}

const PROXY_REFUSALS: Readonly<Record<number, string>> = {
  401: 'Unauthorized',
  403: 'Forbidden',
  407: 'Proxy Authentication Required',
  429: 'Too Many Requests',
};

/**
 * Describes an HTTP error that lacks the body which the `expected` kind of server would send. That server may
 * still be running, behind a proxy.
 */
export function describeBareStatus(status: number, expected: string): string {
  const refusal = PROXY_REFUSALS[status];
  return refusal === undefined
    ? `answered ${status} without an explanation, so the reply is from a proxy or another service, not from a ${expected}`
    : `answered ${status} ${refusal}, possibly from a proxy`;
}

/** A proxy sends these statuses if the server behind it is down. Any other status shows that something runs. */
export function isBackendDown(status: number): boolean {
  return status >= 502 && status <= 504;
}

/**
 * Collects all codes in an error. A connection that was tried at several addresses fails with one error for
 * each.
 */
export function errorCodes(error: unknown): string[] {
  if (!(error instanceof Error)) return [];
  const own = 'code' in error ? [String(error.code)] : [];
  const inner = error instanceof AggregateError ? error.errors : [];
  return [...own, ...[...inner, error.cause].flatMap(errorCodes)];
}

const LOWEST = 10_240;
const TRIES = 1_000;
/** How long a port stays reserved, so that a killed server finds its port free when it restarts. */
const CLAIMED_MS = 3_600_000;

/**
 * Finds ports that are free now. Each is held until all are found, so that they are distinct. They are below
 * the kernel's range for outgoing connections, which could otherwise take the port of a server that is
 * briefly down.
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
  if (ports.length < count) throw new Error(`cannot find ${count} free ports on loopback`);
  return ports;
}

const UID = process.getuid?.() ?? 0;
const PORT_CLAIMS = `vlog-dr-ports-${UID}`;

/** Makes a process that has this temporary directory share the port reservations of this process. */
export async function sharePortClaims(dir: string): Promise<void> {
  await mkdir(join(tmpdir(), PORT_CLAIMS), { recursive: true, mode: 0o700 });
  await symlink(join(tmpdir(), PORT_CLAIMS), join(dir, PORT_CLAIMS));
}

/**
 * Reserves a port. All processes of this user share the reservations, as one file for each recently allocated
 * port.
 */
async function claim(port: number): Promise<boolean> {
  const claims = join(tmpdir(), PORT_CLAIMS);
  await succeeds(mkdir(claims, { recursive: true, mode: 0o700 }));
  // Another account may have taken the name, and could point it at our files. The port is then used unreserved.
  if ((await lstat(claims)).uid !== UID) return true;
  const file = join(claims, String(port));
  const claimedAt = (await stat(file).catch(() => undefined))?.mtimeMs ?? 0;
  if (claimedAt > Date.now() - CLAIMED_MS) return false;
  await rm(file, { force: true });
  return await succeeds(writeFile(file, '', { flag: 'wx' }));
}

/**
 * Falls back to Linux's default on other systems, and if the configured range leaves too few ports below it.
 */
async function firstOutgoingPort(): Promise<number> {
  const text = await readText('/proc/sys/net/ipv4/ip_local_port_range').catch(() => '');
  const first = Number(text.trim().split(/\s+/)[0]);
  return first > 2 * LOWEST ? first : 32_768;
}
