import { sumBy } from '../../core/compare.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { type ClusterNode, EPOCH_PREFIX } from '../../core/restate/values.ts';
import { listed } from '../../core/text.ts';
import {
  heaviestFirst,
  problemsIn,
  type Verification,
  type VerifyProblem,
  weighProblems,
} from '../../core/verification.ts';
import { assessRestate } from '../../engines/assess/restate/assess.ts';
import { readRegisters } from '../../engines/restate/backup/registerSets.ts';
import type { RestateContext } from '../../engines/restate/context.ts';
import { decodeSet } from '../../engines/restate/format/decode.ts';
import { type LocatedNode, verifyLog } from '../../engines/restate/observe/verifyLog.ts';
import { TaskPool } from '../../system/concurrency.ts';

export interface RestateVerifyRequest extends RestateContext {
  /** Adds a new segment to every log, which is the only way to prove that this is possible. */
  readonly probe: boolean;
}

const LOGS_AT_A_TIME = 16;

/**
 * Runs the `assess` checks, and checks the copies of every record and the tail of every log. Changes nothing
 * unless `probe` is set.
 */
export async function verifyRestate(request: RestateVerifyRequest): Promise<Verification> {
  const { cluster, probe } = request;
  const assessment = await assessRestate(request);
  // If the metadata store is lost, which is already a finding, the nodes' caches show where the records
  // belong.
  const { set: known } = decodeSet('store', 'the store', (await readRegisters(cluster)).set);
  const nodes = located(known.nodes?.nodes ?? [], assessment);
  // A probe seals a log and briefly delays its calls, so logs are probed one at a time.
  const logs = await TaskPool.each(
    [...(known.chains?.logs ?? [])],
    probe ? 1 : LOGS_AT_A_TIME,
    ([logId, segments]) => verifyLog({ cluster, logId, segments, nodes, probe }),
  );
  const problems = heaviestFirst([
    // Backups are not read here. `assess` reports on them.
    ...problemsIn(assessment.findings.filter(({ code }) => !code.startsWith('BACKUP_'))),
    ...logs.flatMap((log) => log.problems),
    ...oldRegisters(assessment),
  ]);
  const checks = logs.flatMap(({ segments }) => segments);
  const verdict = assessment.verdict === 'unreachable' ? 'unreachable' : weighProblems(problems);
  const { id, name, engine } = assessment.cluster;
  return {
    ok: verdict === 'ok',
    verdict,
    cluster: { id, name, engine },
    problems,
    released: [],
    accepted: [],
    checked: {
      logs: logs.length,
      segments: checks.length,
      copies: sumBy(checks, ({ copies }) => copies),
      positions: sumBy(checks, ({ positions }) => Number(positions)),
      entries: 0,
      bytes: 0,
      descriptors: 0,
      snapshots: 0,
    },
  };
}

function located(nodes: readonly ClusterNode[], { logServers }: Assessment): LocatedNode[] {
  return nodes.map((node) => {
    const server = logServers.find(({ id, state }) => id === node.name && state === 'ok');
    return { node, ...(server?.node !== undefined && { address: server.node.address }) };
  });
}

/**
 * Reports nodes whose cached registers are out of date. Epochs are skipped, because nodes do not cache them.
 */
function oldRegisters({ logServers, metaStore: { registers = {} } }: Assessment): VerifyProblem[] {
  return logServers.flatMap(({ id, state, node }) => {
    const old = Object.entries(registers).filter(([key, version]) => {
      const remembered = node?.remembers[key];
      return !key.startsWith(EPOCH_PREFIX) && remembered !== undefined && remembered < version;
    });
    if (state !== 'ok' || old.length === 0) return [];
    const message = `${id} has an older version of ${listed(old.map(([key]) => key))} than the metadata store.`;
    return [{ weighs: 'risk', kind: 'old registers', servers: [id], message, next: null }];
  });
}
