import { ignorePortError } from '../../core/errors.ts';
import type { RegisterSet } from '../../core/registerSet.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import { logletName } from '../../core/restate/logs/loglets.ts';
import { type ClusterNode, EPOCH_PREFIX, lastReplicated, type Segment } from '../../core/restate/values.ts';
import type { Verification, VerifyProblem } from '../../core/verification.ts';
import { readRegisters } from '../../engines/restate/backup/registerSets.ts';
import type { RestateCluster } from '../../engines/restate/cluster.ts';
import { decodeSet } from '../../engines/restate/format/decode.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { capture, type Wrapper } from '../wrapper.ts';

const LOGS_AT_A_TIME = 16;

/**
 * Adds `nodes`, `logs` and `partitions`, which `verify --json` had for Restate in 0.1.0. The records are
 * not checked a second time: missing and thin ranges come from the problems that the current command found.
 */
export const withVerifyFields: Wrapper<'verify'> = (current) => async (app, args, options) => {
  const config = await app.anyConfig().catch(() => undefined);
  if (config?.driver !== 'restate') return await current(app, args, options);
  const connection = await app.connectAny();
  if (connection.engine !== 'restate') return await current(app, args, options);
  const { cluster } = connection;
  // The registers are read first, because `--probe` adds segments that were not checked.
  const { set } = await readRegisters(cluster);
  const shared = { ...app, connectAny: async () => connection };
  const { exit, document, text, next } = await capture<Verification, 'verify'>(
    current,
    shared,
    args,
    options,
  );
  const { nodes, chains } = decodeSet('store', 'the store', set).set;
  const request = { cluster, problems: document.problems, isProbed: options.flag('probe') };
  const [observed, partitions, logs] = await Promise.all([
    cluster.observe(),
    describePartitions(cluster),
    TaskPool.each([...(chains?.logs ?? [])], LOGS_AT_A_TIME, ([id, segments]) =>
      describeLog(request, id, segments),
    ),
  ]);
  const described = observed.map((observed) => describeNode(observed, set, nodes?.nodes ?? []));
  app.out.result({ ...document, nodes: described, logs, partitions }, () => text, next);
  return exit;
};

function describeNode(
  { address, answer }: NodeEvidence,
  store: RegisterSet,
  nodes: readonly ClusterNode[],
): object {
  if (answer.kind === 'silent' || answer.ident.node === undefined)
    return { name: address, behind: [], joined: false };
  const { versions, node } = answer.ident;
  const behind = [...store].filter(
    ([key, { version }]) => !key.startsWith(EPOCH_PREFIX) && (versions.get(key) ?? version) < version,
  );
  const name = nodes.find(({ id }) => id === node?.id)?.name ?? address;
  return { name, behind: behind.map(([key]) => key), joined: true };
}

interface LogRequest {
  readonly cluster: RestateCluster;
  readonly problems: readonly VerifyProblem[];
  readonly isProbed: boolean;
}

async function describeLog(
  { cluster, problems, isProbed }: LogRequest,
  id: number,
  chain: readonly Segment[],
): Promise<object> {
  const logId = String(id);
  const own = problems.filter((problem) => problem.logId === logId);
  const has = (kind: VerifyProblem['kind']) => own.some((problem) => problem.kind === kind);
  const found = has('no tail') ? undefined : await ignorePortError(() => cluster.findTail(id));
  const tail = found?.lsn ?? null;
  const segments = chain.flatMap((segment, index) => {
    const end = chain[index + 1]?.base ?? tail;
    if (segment.kind !== 'replicated' || end === null) return [];
    const logletId = logletName(segment.logletId);
    const ranges = (...kinds: VerifyProblem['kind'][]) =>
      own.flatMap((one) =>
        one.logletId === logletId && kinds.includes(one.kind) ? (one.positions ?? []) : [],
      );
    return {
      logletId,
      start: segment.base,
      end,
      missing: ranges('lost', 'unreachable'),
      thin: ranges('too few copies'),
    };
  });
  const extended = isProbed ? lastReplicated(chain) !== undefined && !has('no new segment') : null;
  return { logId, tail, segments, extended };
}

async function describePartitions(cluster: RestateCluster): Promise<object[]> {
  const [partitions = [], replicas = []] = await Promise.all([cluster.partitions(), cluster.replicas()]);
  return partitions.map(({ partitionId: id }) => {
    const own = replicas.filter(({ partitionId }) => partitionId === id);
    const broken = own.flatMap(({ node, broken: why }) => (why === undefined ? [] : [`N${node.id}: ${why}`]));
    const hasLeader = own.some(({ leads, replay }) => leads && replay === 'active');
    return {
      id,
      active: hasLeader && broken.length === 0,
      detail: broken.join('; ') || (hasLeader ? '' : 'no active leader'),
    };
  });
}
