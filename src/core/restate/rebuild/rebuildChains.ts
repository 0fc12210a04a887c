import { listOf } from '../../text.ts';
import { splitLogletId } from '../logs/loglets.ts';
import { findHeldLogs, withoutHold } from '../nodes/inspection.ts';
import { type FoundRegister, hasLogs, newestCopy } from '../sets.ts';
import {
  CHAINS,
  type Chains,
  type ClusterNode,
  contradiction,
  missingFact,
  type Problem,
  type Segment,
} from '../values.ts';
import {
  doubtOlderDisks,
  doubtVanished,
  withEarlierRecordsToCopy,
  withRecordsToCopy,
} from './lastRecords.ts';
import { rebuildLog } from './rebuildLog.ts';
import { type LogletAnswer, type LogletShape, type RebuiltLog, withProblem } from './rebuiltLog.ts';
import { asCopy, asMade, isLive, nodeIdAt, type RebuiltRegister, type SetEvidence } from './setEvidence.ts';
import type { Unknown } from './unknown.ts';
import { doubtLaterNodes, doubtUnreachable } from './witnesses.ts';

interface RebuiltChains {
  readonly logs: readonly RebuiltLog[];
  readonly register: RebuiltRegister;
  readonly problems: readonly Problem[];
  readonly unknown?: Unknown | undefined;
}

/**
 * Rebuilds the chains of all logs from the newest copy, completed from the log-servers. If there is no copy,
 * it uses the log-servers alone.
 */
export function rebuildChains(evidence: SetEvidence, nodes: readonly ClusterNode[]): RebuiltChains {
  const copy = newestCopy(CHAINS, evidence.sets);
  const chains = copy?.set.chains;
  const { shape, guessed } = otherwise(evidence, nodes, chains);
  const { logs, unknown } = rebuildLogs(evidence, nodes, copy, shape);
  const completed = logs.filter((log) => log.completed > 0 || chains?.logs.has(log.logId) !== true);
  const problems = listOf(
    completed.length > 0 && guessed && UNKNOWN_REPLICATION,
    logs.length === 0 && NO_LOGS,
  );
  const held = findHeldLogs(copy?.set);
  if (copy !== undefined && completed.length + held.length === 0 && isLive(evidence, CHAINS, copy))
    return { logs, register: asCopy(CHAINS, copy), problems, unknown };
  const segments = new Map<number, readonly Segment[]>(
    logs.map((log) => [log.logId, log.segments.map(({ segment }) => segment)]),
  );
  const content = {
    kind: 'chains' as const,
    ...(copy !== undefined && { base: copy.value }),
    chains: {
      version: 0,
      logs: segments,
      defaultReplication: chains?.defaultReplication ?? shape.replication,
    },
    made: new Set([...completed.map(({ logId }) => logId), ...held]),
  };
  const from =
    copy === undefined
      ? 'the log-servers'
      : `${copy.set.name}${completed.length > 0 ? ', completed from the log-servers' : ''}`;
  return { logs, register: asMade(evidence, { key: CHAINS, content, from }), problems, unknown };
}

function rebuildLogs(
  evidence: SetEvidence,
  nodes: readonly ClusterNode[],
  copy: FoundRegister | undefined,
  shape: LogletShape,
): Pick<RebuiltChains, 'logs' | 'unknown'> {
  const chains = copy?.set.chains;
  const { answers, answering } = answersBy(evidence, nodes);
  const sequencers = new Map(
    (evidence.sequencers ?? []).flatMap(({ logletId, sequencer }) =>
      sequencer === undefined ? [] : [[logletId, sequencer] as const],
    ),
  );
  const living = new Set(evidence.observed.flatMap(({ ident }) => ident?.node?.id ?? []));
  const ids = [...(chains?.logs.keys() ?? []), ...answers.keys()];
  const logs = [...new Set(ids)]
    .sort((a, b) => a - b)
    .flatMap((logId) => {
      const segments = chains?.logs.get(logId);
      const log = rebuildLog({
        logId,
        answers: answers.get(logId) ?? new Map(),
        nodes,
        answering,
        living,
        sequencers,
        records: evidence.records ?? new Map(),
        backedUpEnds: (evidence.backedUpEnds ?? []).filter((end) => end.logId === logId),
        shift: evidence.shiftedLogs?.find((one) => one.logId === logId),
        otherwise: shape,
        ...(segments !== undefined && {
          chain: { segments: withoutHold(segments), from: copy?.set.name ?? 'a register' },
        }),
      });
      return log === undefined ? [] : [log];
    });
  // The operator answers for nodes that are given up, and `giveUp.ts` ends the logs that need them.
  if (evidence.stated.lost !== undefined) return { logs };
  const isWhole = copy !== undefined && logs.every(({ completed }) => completed === 0);
  // Nodes that are still starting will join a store that has its chains, whatever the rebuild does.
  const isInStore = isWhole && copy.set === evidence.sets.find(({ source }) => source === 'store');
  const resting = new Set(isInStore ? [] : listResting(evidence, answering));
  const witnesses = { nodes, answering, resting };
  const areChainsInUse = isWhole && copy.set.source !== 'backup' && resting.size === 0;
  const isEveryDiskSeen = shape.nodeset.every((id) => answering.has(id));
  const marked = logs.map((log) => {
    const own = answers.get(log.logId) ?? new Map();
    const vanished = doubtVanished(log.logId, own, evidence, isEveryDiskSeen);
    return withProblem(withRecordsToCopy(log, own, evidence, witnesses), vanished);
  });
  const older = doubtOlderDisks(marked, answers, evidence, witnesses);
  const doubts = [doubtUnreachable(evidence, witnesses, { shape, areChainsInUse }), older];
  const usesLogServers = ({ segments }: RebuiltLog) =>
    segments.some(({ segment }) => segment.kind !== 'other');
  const doubted = marked
    .map((log) =>
      older ? withEarlierRecordsToCopy(log, answers.get(log.logId) ?? new Map(), witnesses) : log,
    )
    .map((log) => (usesLogServers(log) ? doubts.reduce(withProblem, log) : log));
  return { logs: doubted, unknown: doubtLaterNodes(logs, witnesses) };
}

/** These nodes wait for a metadata store, or have joined only the placeholders of a rebuild. */
function listResting({ sets, observed }: SetEvidence, answering: ReadonlySet<number>): number[] {
  const hasRunningLogs = sets.some((set) => set.source !== 'backup' && hasLogs(set));
  const joined = new Set(observed.map(({ ident }) => ident?.node?.id));
  return [...answering].filter((id) => !hasRunningLogs || !joined.has(id));
}

/** Groups the log-servers' answers by log, then by loglet. */
function answersBy(evidence: SetEvidence, nodes: readonly ClusterNode[]) {
  const answers = new Map<number, Map<bigint, LogletAnswer[]>>();
  const answering = new Set<number>();
  for (const [address, copies] of evidence.stored) {
    const nodeId = nodeIdAt(evidence, nodes, address);
    if (nodeId === undefined) continue;
    answering.add(nodeId);
    for (const { records, ...copy } of copies) {
      const answer = { nodeId, copy, ...(records !== undefined && { records }) };
      const { logId } = splitLogletId(copy.logletId);
      const ofLog = answers.get(logId) ?? new Map<bigint, LogletAnswer[]>();
      answers.set(logId, ofLog.set(copy.logletId, [...(ofLog.get(copy.logletId) ?? []), answer]));
    }
  }
  return { answers, answering };
}

/**
 * The shape assumed for a loglet that no register describes: all log-servers, with the replication of new
 * loglets.
 */
function otherwise({ stated }: SetEvidence, nodes: readonly ClusterNode[], chains: Chains | undefined) {
  const lasts = [...(chains?.logs.values() ?? [])].map((log) => log.at(-1));
  const last = lasts.find((segment) => segment?.kind === 'replicated');
  const known = stated.replication ?? chains?.defaultReplication ?? last?.replication;
  const nodeset = nodes
    .filter(({ roles, storageState }) => roles.includes('log-server') && storageState !== 'disabled')
    .map(({ id }) => id);
  return { shape: { nodeset, replication: known ?? { node: 1 } }, guessed: known === undefined };
}

/**
 * Chains without any log would make each log start again from the beginning, on top of the existing records.
 */
const NO_LOGS = contradiction(
  'No surviving source lists any log. Restate 1.6 nodes do not report their loglets ' +
    'while they wait for a metadata store. The rebuild needs a backup (`--from-backup`), ' +
    'or a running node that still has the chains in its cache.',
);

const UNKNOWN_REPLICATION = missingFact(
  'No surviving source records the replication of the logs. Give `--replication` with the value of ' +
    '`default-replication` in the nodes’ own configuration, for example `--replication "{node: 2}"`. If in ' +
    'doubt, choose the lower value: with one that is too high, a loglet could be sealed with too few nodes.',
  { flag: '--replication', question: 'What is the default-replication of the nodes, such as 2?' },
);
