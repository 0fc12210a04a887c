import type { AssessedLog, Assessment } from '../../core/findings/assessment.ts';
import { withDocuments } from '../wrapper.ts';

/** Adds the fields that `assess --json` had for Restate in 0.1.0. */
export const withAssessFields = withDocuments(addAssessFields);

function addAssessFields(assessment: Assessment): object {
  if (assessment.cluster.engine !== 'restate') return assessment;
  const { logServers, logs } = assessment;
  // The earlier fields name a node by its id, such as N1.
  const toNodeId = (name: string) => logServers.find(({ id }) => id === name)?.node?.id ?? name;
  return {
    ...assessment,
    logServers: logServers.map((server) => {
      const { address = '', storage = null, remembers = {} } = server.node ?? {};
      return { ...server, name: server.id, address, storage, remembers };
    }),
    logs: logs.map((log) => ({ ...log, ...describeLastLoglet(log, toNodeId) })),
  };
}

function describeLastLoglet({ segments, loss }: AssessedLog, toNodeId: (name: string) => string): object {
  const last = segments.at(-1);
  return {
    lastLoglet: last?.logletId ?? '',
    nodeset: last?.nodeset.map(toNodeId) ?? [],
    replication: last?.durability ?? '',
    responders: last?.responders.map(toNodeId) ?? [],
    lossesUntilUnsealable: last === undefined ? 0 : last.lossesUntilUnsealable,
    atRisk: loss.possiblyLost[0] ?? loss.unknownOutcomeResolved[0] ?? null,
  };
}
