import { errorCodes, explainClosedConnection, isClosedConnection, tlsFailure } from '../../system/network.ts';
import type { ZooKeeperServer } from './address.ts';
import { openSocket, type ZooKeeperTls } from './socket.ts';

export type ServerStatus =
  /** With `isRefused`, a server answers, but it fails the TLS handshake or is not ZooKeeper. */
  | { readonly state: 'unreachable'; readonly reason: string; readonly isRefused?: boolean }
  /** The server runs but is not part of a quorum, so it refuses all sessions, even for reads. */
  | { readonly state: 'noQuorum' }
  /** The server runs but does not allow the `srvr` command (see `4lw.commands.whitelist`). */
  | { readonly state: 'undisclosed' }
  | {
      readonly state: 'serving';
      /** `leader`, `follower`, `observer` or `standalone`. */
      readonly mode: string;
      readonly version: string;
      /** The id of the last transaction that the server has applied. */
      readonly zxid: bigint;
    };

interface CommandOptions {
  readonly timeoutMs: number;
  readonly tls?: ZooKeeperTls | undefined;
}

/** Asks one server for its state with the `srvr` command, which needs neither a session nor a quorum. */
export async function readServerStatus(
  server: ZooKeeperServer,
  options: CommandOptions,
): Promise<ServerStatus> {
  const reply = await sendCommand(server, 'srvr', options);
  return typeof reply === 'string' ? parseStatus(reply) : reply;
}

/** Returns the settings with which the server runs. They have no `server.N` line unless it allows the `conf` command. */
export async function readServerSettings(server: ZooKeeperServer, options: CommandOptions): Promise<string> {
  const reply = await sendCommand(server, 'conf', options);
  return typeof reply === 'string' ? reply : '';
}

function sendCommand(
  server: ZooKeeperServer,
  command: string,
  { timeoutMs, tls }: CommandOptions,
): Promise<string | ServerStatus> {
  return new Promise((resolve) => {
    let text = '';
    let reason = 'it closed the connection without a response (one cause is the limit maxClientCnxns)';
    let refusal: string | undefined;
    let isClosedByServer = true;
    const socket = openSocket(server, tls, () => socket.write(command));
    const timer = setTimeout(() => socket.destroy(new Error(`no response in ${timeoutMs} ms`)), timeoutMs);
    socket.on('data', (chunk: Buffer) => {
      text = `${text}${chunk}`.slice(0, 4_096);
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      isClosedByServer = isClosedConnection(error);
      refusal = tlsFailure(errorCodes(error));
      reason = refusal ?? (isClosedByServer ? reason : (error.code ?? error.message));
    });
    socket.on('close', () => {
      clearTimeout(timer);
      const expired = isClosedByServer ? explainClosedConnection(tls?.cert?.toString()) : undefined;
      if (expired !== undefined) reason = expired.message;
      resolve(
        text === ''
          ? { state: 'unreachable', reason, ...((refusal || expired) && { isRefused: true }) }
          : text,
      );
    });
  });
}

function parseStatus(text: string): ServerStatus {
  const mode = /^Mode: (\S+)/m.exec(text)?.[1];
  if (mode === 'read-only' || text.includes('not currently serving requests')) return { state: 'noQuorum' };
  if (text.includes('not in the whitelist')) return { state: 'undisclosed' };
  if (mode === undefined)
    return { state: 'unreachable', reason: 'the response is not from ZooKeeper', isRefused: true };
  return {
    state: 'serving',
    mode,
    version: /^Zookeeper version: ([\d.]+)/m.exec(text)?.[1] ?? 'unknown',
    zxid: BigInt(/^Zxid: (0x[\da-f]+)/m.exec(text)?.[1] ?? 0),
  };
}
