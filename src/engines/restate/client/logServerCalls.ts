import { PortError } from '../../../core/errors.ts';
import type { DigestRange, ScatteredCopy } from '../../../core/restate/evidence.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateClient } from './client.ts';

const LOG_SERVER = 'log_server.LogServerSvc';
const DIGEST_STATES: Readonly<Record<string, DigestRange['state']>> = {
  EXISTS: 'exists',
  TRIMMED: 'trimmed',
  ARCHIVED: 'archived',
};

/** Asks a log-server about its copy of a loglet. It answers even before its node has joined. */
export async function readCopy(
  client: RestateClient,
  address: string,
  logletId: bigint,
): Promise<ScatteredCopy> {
  const { info } = await client.ask<{ info: LogletInfo | null }>(address, {
    method: `${LOG_SERVER}/GetLogletInfo`,
    request: { loglet_id: logletId.toString() },
  });
  if (info?.header?.status !== 'OK' && info?.header?.status !== 'Status_OK')
    throw new PortError('unavailable', {
      subject: `restate GetLogletInfo at ${address}`,
      message: `the node replied with status ${info?.header?.status ?? 'nothing'}`,
    });
  return {
    logletId,
    localTail: BigInt(info.header.local_tail),
    knownGlobalTail: BigInt(info.header.known_global_tail),
    sealed: info.header.sealed,
    trimPoint: BigInt(info.trim_point),
  };
}

/** Asks a log-server which offsets of a loglet it holds. */
export async function readDigest(
  client: RestateClient,
  address: string,
  asked: Parameters<RestateCluster['digest']>[1],
): Promise<readonly DigestRange[]> {
  const { logletId, from, to } = asked;
  const { digest } = await client.ask<{ digest: DigestReply | null }>(address, {
    method: `${LOG_SERVER}/GetDigest`,
    request: { loglet_id: logletId.toString(), from_offset: Number(from), to_offset: Number(to) },
  });
  return (digest?.entries ?? []).map(({ from_offset, to_offset, status }) => ({
    from: BigInt(from_offset),
    to: BigInt(to_offset),
    state: DIGEST_STATES[status] ?? 'missing',
  }));
}

interface LogletInfo {
  readonly header: {
    readonly status: string;
    readonly local_tail: number;
    readonly known_global_tail: number;
    readonly sealed: boolean;
  } | null;
  readonly trim_point: number;
}

interface DigestReply {
  readonly entries: readonly {
    readonly from_offset: number;
    readonly to_offset: number;
    readonly status: string;
  }[];
}
