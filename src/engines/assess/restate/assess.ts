import { ignorePortError } from '../../../core/errors.ts';
import type { Assessment } from '../../../core/findings/assessment.ts';
import type { ReportedFinding } from '../../../core/findings/causes.ts';
import { listAnswered, type NodeIdent, type ReplicaStatus } from '../../../core/restate/evidence.ts';
import type { RestateContext } from '../../restate/context.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { type AssessRequest, assessOnce } from './assessOnce.ts';

/**
 * How long a transient finding must last to be reported. A new leader or node seals a log and extends it a
 * moment later, without an operator.
 */
const PASSING_MS = 5_000;

/** The overall time limit. With many logs, every observation may catch some log between two segments. */
const PATIENCE_MS = 20_000;

/**
 * Assesses a Restate cluster read-only, even if most nodes are down. Nodes are reported by name, as operators
 * know them.
 */
export async function assessRestate(context: AssessRequest): Promise<Assessment> {
  const { clock } = context;
  // Each finding has its own timer, because one that first appears in a late observation may be transient
  // too.
  const firstSeenAt = new Map<string, number>();
  let deadline: number | undefined;
  for (;;) {
    const began = clock.now();
    const { assessment: seen, observation } = await assessOnce(context);
    const now = clock.now();
    const passing = new Map(
      seen.findings.filter((one) => mayPass(one, seen)).map((one) => [findingKey(one, seen), one]),
    );
    for (const [key, finding] of passing) {
      if (firstSeenAt.has(key)) continue;
      firstSeenAt.set(key, now);
      callIfSealed(context, finding);
    }
    // The deadline starts after the first observation, which can itself exceed the limit if there are many
    // logs.
    deadline ??= now + PATIENCE_MS;
    const timers = [...passing.keys()].map((key) => (firstSeenAt.get(key) ?? now) + PASSING_MS);
    const decidedAt = Math.min(deadline, Math.max(...timers));
    if (now > decidedAt) return seen;
    // The next observation takes time too, so it can start a little early and still end after the timers.
    await awaitChange(context, observation, decidedAt - (now - began) / 2);
  }
}

/** A finding counts as new if its log has reached another loglet, or if the store that lags has changed. */
function findingKey({ code, logId, servers }: ReportedFinding, { logs, metaStore }: Assessment): string {
  const loglet = logs.find((log) => log.logId === logId)?.segments.at(-1)?.logletId;
  return JSON.stringify([code, logId, servers, loglet, code === 'METASTORE_STALE' && metaStore.registers]);
}

/**
 * Restate extends a sealed log only when its next record arrives, so an idle log stays sealed although it is
 * healthy. A no-op call appends a record. The call is not awaited, because the next observation shows its
 * result.
 */
function callIfSealed({ cluster }: RestateContext, { code, logId }: ReportedFinding): void {
  if (code === 'LOG_STUCK_SEALED') cluster.answers(Number(logId)).catch(() => undefined);
}

/**
 * Checks whether a finding may be transient: a log is between two segments, a node is catching up, or all
 * nodes of a log are reachable but slow or still joining.
 */
function mayPass({ code, servers }: ReportedFinding, { logServers }: Assessment): boolean {
  const isJoining = (name: string) => logServers.some(({ id, state }) => id === name && state === 'waiting');
  return (
    code === 'LOG_STUCK_SEALED' ||
    code === 'METASTORE_STALE' ||
    (code === 'METASTORE_DEGRADED' && servers !== undefined) ||
    (code === 'PARTITION_UNDER_REPLICATED' && servers?.length === 0) ||
    (code === 'SEGMENT_UNDER_REPLICATED' && servers !== undefined) ||
    (code === 'LOG_NOT_WRITABLE' && servers?.every(isJoining) === true)
  );
}

const POLL_MS = 250;

/**
 * Waits until the cluster differs from an observation, or until the time `until`. A poll costs a few small
 * requests, whereas an observation asks about every log and calls every partition.
 *
 * The polls notice a new segment, a node that joins, and a replica that starts or catches up. They may miss
 * other changes, so the caller must observe the cluster again in either case.
 */
async function awaitChange(
  { cluster, clock }: RestateContext,
  { nodes, evidence }: RestateObservation,
  until: number,
): Promise<void> {
  // An unreachable node would delay every poll. If it restarts, the others cache a new nodes configuration.
  const reachable = listAnswered(nodes);
  const before = summarize(
    reachable.map(({ ident }) => ident),
    evidence.replicas,
  );
  for (;;) {
    await clock.sleep(POLL_MS);
    if (clock.now() > until) return;
    const [idents, replicas] = await Promise.all([
      Promise.all(reachable.map(({ address }) => ignorePortError(() => cluster.identify(address)))),
      cluster.replicas(),
    ]);
    if (summarize(idents, replicas) !== before) return;
  }
}

/** Leaves out the positions of the replicas, which change with every call. */
function summarize(
  idents: readonly (NodeIdent | undefined)[],
  replicas: readonly ReplicaStatus[] = [],
): string {
  return JSON.stringify([
    idents.map((ident) => ident && [ident.status, ident.node, ident.metadataServer, [...ident.versions]]),
    replicas
      .map(({ partitionId, node, leads, replay }) => `${partitionId} ${node.id} ${leads} ${replay}`)
      .sort(),
  ]);
}
