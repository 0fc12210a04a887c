import { nextCommand } from '../../../core/commandLine.ts';
import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import { groupByCause } from '../../../core/findings/causes.ts';
import type { FindingCode } from '../../../core/findings/finding.ts';
import { EXPLAINED } from '../../../core/findings/finding.ts';
import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { sameAddress } from '../../../core/restate/setEvidence.ts';
import { hasOwnSegment, isFed, SEED_AGAIN } from '../../../core/restate/standby.ts';
import type { StandbyAlarm } from '../../../core/restate/standbyHealth.ts';
import { judgeStandby } from '../../../core/restate/standbyHealth.ts';
import { CHAINS } from '../../../core/restate/values.ts';
import { momentText } from '../../../core/text.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import { describePromotion } from '../../../engines/restate/follow/replacement.ts';
import { decodeChains, decodedOrUndefined } from '../../../engines/restate/format/decode.ts';
import { decodeOwner } from '../../../engines/restate/format/partitionSnapshots.ts';
import { wasSeededAsStandby, withUnlistedOrigins } from '../../../engines/restate/moments/unlisted.ts';
import { orUnreadable } from '../../../engines/restate/observe/backedUp.ts';
import { cachedNodes } from '../../../engines/restate/observe/identity.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';
import { observeStandby } from '../../../engines/restate/standby/observe.ts';
import { readState } from '../../../engines/restate/standby/state.ts';
import { readOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion } from '../../../repository/restate/bases/promotions.ts';
import type { Assessment, ReportedFinding } from '../result.ts';

const CODES: Partial<Record<StandbyAlarm['kind'], FindingCode>> = {
  promotionUnfinished: 'PROMOTION_UNFINISHED',
  productionSilent: 'PRODUCTION_SILENT',
  repositoryFailing: 'PRODUCTION_SILENT',
  seedAgain: 'STANDBY_OUTDATED',
};

/**
 * Returns the findings of a standby, or `undefined` if the nodes are not one. They replace all other
 * findings: a standby has no leaders, no services and another fingerprint on purpose, and a "repair" would
 * start a second production.
 */
export async function findStandby(
  context: RestateContext,
  nodes: readonly NodeEvidence[],
): Promise<ReportedFinding[] | undefined> {
  const { cluster, fingerprint } = context;
  const cached = nodes.flatMap(({ answer }) => {
    const chains =
      answer.kind === 'answered' ? decodedOrUndefined(answer.caches.get(CHAINS), decodeChains) : undefined;
    return [...(chains?.logs.values() ?? [])];
  });
  const looksLikeStandby =
    cached.length > 0
      ? cached.flat().some(isFed) && !cached.some(hasOwnSegment)
      : await isRestartingStandby(context, nodes);
  const isOther =
    fingerprint !== undefined &&
    nodes.some((node) => (cachedNodes(node)?.fingerprint ?? fingerprint) !== fingerprint);
  if (!looksLikeStandby && !isOther) return undefined;
  const observation = await attempt(async () => {
    const state = await readState(cluster);
    return state === undefined || state.phase === 'promoted'
      ? undefined
      : await observeStandby(context, state);
  });
  if (isPortError(observation)) {
    const message =
      `The metadata store of the standby cannot be read: ${causeOf(observation)} Bring its nodes back. ` +
      `${SEED_AGAIN}`;
    return looksLikeStandby
      ? [toFinding('STANDBY_DEGRADED', message), toFinding('STANDBY', 'These nodes are a standby.')]
      : undefined;
  }
  if (observation === undefined) return undefined;
  const { source, cut } = observation.state;
  const order = Object.keys(EXPLAINED);
  return [
    ...judgeStandby(observation).map(({ kind, message }) =>
      toFinding(CODES[kind] ?? 'STANDBY_DEGRADED', message),
    ),
    toFinding(
      'STANDBY',
      `These nodes are a standby of cluster ${source.fingerprint}. Their last proven cut is at ` +
        `${momentText(cut.at)}.`,
    ),
  ].sort((a, b) => order.indexOf(a.code) - order.indexOf(b.code));
}

/**
 * Nodes that restart without a majority know no chains. Their snapshot destination still shows what they are.
 */
async function isRestartingStandby(
  { partitionSnapshots: destination, backups, fingerprint }: RestateContext,
  nodes: readonly NodeEvidence[],
): Promise<boolean> {
  const hasStore = nodes.some(
    ({ answer }) =>
      answer.kind === 'answered' && ['MEMBER', 'STARTING_UP'].includes(answer.ident.metadataServer ?? ''),
  );
  if (!hasStore || !destination || !backups || !fingerprint) return false;
  const { value = false } = await orUnreadable(async () => {
    const latest = await destination.get('0/latest.json');
    const owner = latest && decodeOwner(latest);
    if (!owner || owner === fingerprint || !(await wasSeededAsStandby(destination, owner))) return false;
    // A promotion records an origin.
    return (await readOrigin(withUnlistedOrigins(backups.repository, destination), owner)) === undefined;
  });
  return value;
}

export function describeStandby(
  { name, cluster, clock }: RestateContext,
  { nodes, store }: RestateObservation,
  findings: ReportedFinding[],
): Assessment {
  const own = nodes.map(cachedNodes).find(Boolean);
  const worst = findings.find(({ severity }) => severity !== 'info');
  return {
    cluster: {
      id: own?.fingerprint.toString() ?? 'unknown',
      name,
      engine: 'restate',
      generation: null,
    },
    takenAt: clock.now(),
    metaStore: { ...store.health, kind: cluster.registers.description.kind, problem: null },
    logServers: nodes.map(({ address, answer }) => {
      const id = answer.kind === 'answered' ? answer.ident.node?.id : undefined;
      const node = own?.nodes.find((one) => one.id === id || sameAddress(one.address, address));
      const state = answer.kind === 'silent' ? 'unreachable' : id === undefined ? 'waiting' : 'ok';
      return { id: node?.name ?? address, state, location: node?.location ?? '', generation: null };
    }),
    logs: [],
    backup: { lastVersion: null, behind: null, ageSeconds: null, last: null },
    findings,
    causes: groupByCause(findings).map((cause) => ({
      ...cause,
      next: findings.find(({ code }) => code === cause.code)?.next ?? null,
    })),
    next: worst?.next ? { command: worst.next, playbook: worst.playbook, because: worst.code } : null,
    verdict: worst === undefined ? 'ok' : 'attention',
  };
}

/** A cluster that a standby has replaced must not be recovered either. */
export async function findReplacement(
  { backups, fingerprint }: RestateContext,
  findings: readonly ReportedFinding[],
): Promise<ReportedFinding[] | undefined> {
  if (!backups || !fingerprint || findings.some(({ code }) => code === 'REPOSITORY_UNREACHABLE'))
    return undefined;
  const { value } = await orUnreadable(() => readPromotion(backups.repository, fingerprint));
  if (value === undefined) return undefined;
  const advice =
    `If this configuration lists the promoted nodes, set \`cluster.fingerprint\` to "${value.successor}". ` +
    'To reuse the old nodes as a standby, empty them.';
  return [toFinding('CLUSTER_REPLACED', `${describePromotion(value)} ${advice}`)];
}

function toFinding(code: FindingCode, message: string): ReportedFinding {
  const { severity } = EXPLAINED[code];
  if (code === 'PRODUCTION_SILENT' || code === 'PROMOTION_UNFINISHED')
    return { code, severity, message, playbook: 'restate-failover', next: nextCommand('standby promote') };
  return {
    code,
    severity,
    message,
    playbook: null,
    next: code === 'CLUSTER_REPLACED' ? null : nextCommand('standby status'),
  };
}
