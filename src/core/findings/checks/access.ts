import { nextCommand } from '../../commandLine.ts';
import type { AccessFailure, ObservedServer } from '../../evidence.ts';
import { listed } from '../../logNames.ts';
import type { Check, Finding } from '../finding.ts';

const ADVICE: Readonly<Record<AccessFailure, string>> = {
  credentials: 'Check the token or password, and its role.',
  tls: 'Check the CA file, the certificates and the clocks.',
};

/**
 * Reports a server that is running but that this machine cannot use. It is not reported as down, because the remedies
 * differ.
 */
export function findAccessProblem({ serverId, answer }: ObservedServer): Finding | undefined {
  if (answer.kind !== 'silent') return undefined;
  const { accessFailure, sighting, detail } = answer;
  const serverIds = [serverId];
  const unexamined = 'Its copies were not examined.';
  if (accessFailure === 'credentials')
    return {
      code: 'CREDENTIALS_REFUSED',
      serverIds,
      message: `${serverId} is running, but rejects this machine's credentials (${detail}). ${unexamined} ${ADVICE.credentials}`,
    };
  if (accessFailure === 'tls')
    return {
      code: 'TLS_FAILED',
      serverIds,
      message: `The TLS handshake with ${serverId} failed (${detail}). ${unexamined} ${ADVICE.tls}`,
    };
  if (sighting === undefined) return undefined;
  return {
    code: 'SERVER_UNREACHABLE_FROM_HERE',
    next: nextCommand('doctor'),
    serverIds,
    message: `This machine cannot reach ${serverId} (${detail}), but ${listed(sighting.seenBy)} can. ${unexamined} Do not give it up. Correct its address in the configuration, or the network path to it.`,
  };
}

const metaStoreAccessFailed: Check = ({ observation, metaStore: { accessFailure, problem } }) => {
  if (observation.registerReadable || accessFailure === undefined) return [];
  const cause =
    accessFailure === 'tls'
      ? 'The TLS handshake with the MetaStore failed'
      : "The MetaStore is running, but rejects this machine's credentials";
  const message = `${cause} (${problem}). Its chains were not examined. Do not rebuild it. ${ADVICE[accessFailure]}`;
  return [{ code: 'METASTORE_ACCESS_FAILED', message }];
};

export const accessChecks: readonly Check[] = [
  ({ servers }) =>
    [...servers.values()].flatMap(
      ({ server, state }) => (state === 'unreachable' && findAccessProblem(server)) || [],
    ),
  metaStoreAccessFailed,
];
