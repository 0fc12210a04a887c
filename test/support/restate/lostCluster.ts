import { PortError } from '../../../src/core/errors.ts';
import { logId } from '../../../src/core/ids.ts';
import type { RegisterSet } from '../../../src/core/registerSet.ts';
import type { NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { sameAddress } from '../../../src/core/restate/rebuild/setEvidence.ts';
import { CHAINS, NODES, SCHEMA } from '../../../src/core/restate/values.ts';
import type { RestateCluster } from '../../../src/engines/restate/cluster.ts';
import { encodeChains, encodeNodes } from '../../../src/engines/restate/format/encode.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { SetBackups } from '../../../src/repository/restate/registerSets.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { MemoryRepository } from '../memory/repository.ts';
import { FINGERPRINT, node, REPLICATION, segment } from './evidence.ts';
import { exists, standingCluster } from './standingCluster.ts';

export const BACKED_UP_AT = 1_000_000;
export const NEW_FINGERPRINT = 99n;

/** The registers of a cluster of three nodes with one log. */
export function clusterRegisters(
  fingerprint: bigint,
  { name = 'lab', hasServices = false } = {},
): RegisterSet {
  const nodes = {
    version: 7,
    clusterName: name,
    fingerprint,
    features: [],
    nodes: [1, 2, 3].map((id) => node(id)),
  };
  const chains = { version: 7, logs: new Map([[0, [segment(0, 0, 1n)]]]), defaultReplication: REPLICATION };
  return new Map([
    [NODES, { version: 7, bytes: encodeNodes(nodes, 1n) }],
    [CHAINS, { version: 7, bytes: encodeChains(chains) }],
    ...(hasServices ? [[SCHEMA, { version: 1, bytes: new Uint8Array(1) }] as const] : []),
  ]);
}

/**
 * Backs up cluster `lab`, with a restore point at which its log ends at 50. Without a base, the point needs
 * volumes.
 */
export async function backUpLab({
  repository = new MemoryRepository() as Repository,
  hasBase = true,
} = {}): Promise<SetBackups> {
  const clock = { now: () => BACKED_UP_AT, sleep: async () => {} };
  const backups = new SetBackups({ repository, clock, writtenBy: 'test' });
  const set = clusterRegisters(FINGERPRINT);
  await backups.write({ name: 'lab', fingerprint: FINGERPRINT }, set, 'store');
  const registers = Object.fromEntries(
    [...set].map(([key, { version, bytes }]) => [
      key,
      { version, bytes: Buffer.from(bytes).toString('base64') },
    ]),
  );
  const base = { id: '0'.repeat(26), at: BACKED_UP_AT };
  const cluster = { name: 'lab', fingerprint: String(FINGERPRINT) };
  const head = { schemaVersion: 1, ...base, cluster, registers, writtenBy: 'test' } as const;
  if (hasBase) await new Bases(repository, FINGERPRINT).write({ ...head, kind: 'restate-base', logs: [] });
  await new RestorePoints(repository).write({
    ...head,
    kind: 'restore-point',
    engine: 'restate',
    pauseMs: 1,
    logs: [{ logId: logId('0'), end: 50n }],
    ...(hasBase && { base }),
  });
  return backups;
}

/**
 * Nodes that await provisioning. `lastRecords` has the last offset on each reachable node; 0 is an empty
 * disk.
 */
export function waitingNodes(lastRecords: Readonly<Record<number, bigint>>): RestateCluster {
  const held = Object.fromEntries(
    Object.entries(lastRecords).map(([id, last]) => [id, last === 0n ? [] : [exists(1n, last)]]),
  );
  const cluster = standingCluster({
    held,
    tail: 1_000n,
    store: 'lost',
    waiting: [1, 2, 3],
    registers: new Map(),
  });
  const forget = ({ address, answer }: NodeEvidence): NodeEvidence => ({
    address,
    answer:
      answer.kind === 'silent'
        ? answer
        : { ...answer, ident: { ...answer.ident, metadataServer: 'AWAITING_PROVISIONING' } },
  });
  const none = async () => undefined;
  const observe = async () => (await cluster.observe()).map(forget);
  return withObserveNode({ ...cluster, observe, partitions: none, replicas: none });
}

/**
 * A running cluster whose only loglet has three records, the first of which was written at `firstRecordAt`.
 */
export function runningCluster(registers: RegisterSet, firstRecordAt = BACKED_UP_AT + 1): RestateCluster {
  const held = { 1: [exists(1n, 3n)], 2: [exists(1n, 3n)], 3: [exists(1n, 3n)] };
  const cluster = standingCluster({ held, tail: 4n, registers });
  const first = { offset: 1n, createdAt: firstRecordAt, createdAtNs: 0n };
  const record = { ...first, keys: new Uint8Array(), body: new Uint8Array() };
  const read = async () => ({ records: [record], next: 2n });
  return withObserveNode({ ...cluster, records: { ...cluster.records, read } });
}

function withObserveNode(cluster: RestateCluster): RestateCluster {
  const observeNode = async (address: string): Promise<NodeEvidence> => {
    const found = (await cluster.observe()).find((one) => sameAddress(one.address, address));
    if (found !== undefined) return found;
    throw new PortError('unavailable', { subject: address, message: 'no such node' });
  };
  return { ...cluster, observeNode };
}
