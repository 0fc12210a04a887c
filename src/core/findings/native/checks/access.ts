import { nextCommand } from '../../../commandLine.ts';
import type { AccessFailure, ObservedServer } from '../../../evidence.ts';
import type { ServerId } from '../../../ids.ts';
import { listed } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import { ACCESS_CODES } from '../../finding.ts';
import { describeUnusable } from '../../metaStore.ts';
import type { ClusterState } from '../clusterState.ts';
import type { FailedRequest } from '../paths.ts';
import { eachServer } from './each.ts';

const ADVICE: Readonly<Record<AccessFailure, string>> = {
  credentials: 'Check the token or password, and its role.',
  tls: 'Check the CA file, the certificates and the clocks.',
  reply:
    'Check its address, its version, its log, and any proxy before it. If it cannot be repaired, stop it.',
};

/**
 * Reports a server that is running but that this machine cannot use. It is not reported as down, because the
 * remedies differ.
 */
function findAccessProblem({ serverId, answer }: ObservedServer): Finding | undefined {
  if (answer.kind !== 'silent') return undefined;
  const { accessFailure, sighting, detail } = answer;
  const serverIds = [serverId];
  const unexamined = 'Its copies were not examined.';
  if (accessFailure !== undefined)
    return reportFailedRequest(serverId, { accessFailure, detail }, unexamined);
  if (sighting === undefined) return undefined;
  return {
    code: 'SERVER_UNREACHABLE_FROM_HERE',
    next: nextCommand('doctor'),
    serverIds,
    message:
      `This machine cannot reach ${serverId} (${detail}), but ${listed(sighting.seenBy)} can. ` +
      `${unexamined} Do not give it up. ` +
      'Correct its address in the configuration, or the network path to it.',
  };
}

/** `effect` is a sentence that says what remains unknown because the request failed. */
export function reportFailedRequest(
  serverId: ServerId,
  { accessFailure, detail }: FailedRequest,
  effect: string,
): Finding {
  const message = `${describeFailure(accessFailure, serverId)} (${detail}). ${effect} ${ADVICE[accessFailure]}`;
  return { code: ACCESS_CODES[accessFailure], serverIds: [serverId], message };
}

function describeFailure(failure: AccessFailure, name: string, subject = name): string {
  if (failure === 'tls') return `The TLS handshake with ${name} failed`;
  if (failure === 'reply') return `${subject} answers, but not as expected`;
  return `${subject} is running, but rejects this machine's credentials`;
}

const metaStoreAccessFailed: Check<ClusterState> = ({ observation, metaStore }) => {
  const { accessFailure, problem } = metaStore;
  if (observation.registerReadable) return [];
  if (accessFailure === undefined) {
    const unusable = describeUnusable(metaStore);
    const message = `${unusable} The MetaStore's chains were not examined. Do not rebuild it, but remove that cause.`;
    return unusable === undefined ? [] : { code: 'METASTORE_ACCESS_FAILED', message };
  }
  const cause = describeFailure(accessFailure, 'the MetaStore', 'The MetaStore');
  const message = `${cause} (${problem}). Its chains were not examined. Do not rebuild it. ${ADVICE[accessFailure]}`;
  return { code: 'METASTORE_ACCESS_FAILED', message };
};

export const accessChecks: readonly Check<ClusterState>[] = [
  eachServer(({ server, state }) => (state === 'unreachable' && findAccessProblem(server)) || []),
  metaStoreAccessFailed,
];
