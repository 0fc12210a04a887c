import { chainPicture, type Picture } from '../../../cli/picture/picture.ts';
import { pictureText } from '../../../cli/picture/text.ts';
import { grouped } from '../../../core/compare.ts';
import { hasConsent } from '../../../core/consent.ts';
import type { Verdict } from '../../../core/evidence.ts';
import { describeApplication, describeLoss } from '../../../core/restate/application/applicationText.ts';
import { describeIgnored, describeRecovered } from '../../../core/restate/application/recoveredServices.ts';
import type { StoreKind } from '../../../core/restate/evidence.ts';
import {
  joiningNodes,
  type PlannedRegister,
  type RestateLogPlan,
} from '../../../core/restate/rebuild/rebuildPlan.ts';
import { HOW_TO_SEE_SERVICES } from '../../../core/restate/rebuild/rebuildSet.ts';
import { RISK_OF_WRONG_END } from '../../../core/restate/rebuild/undecidedEnds.ts';
import { nameInForce } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { notJoined, versionsText } from '../../../core/restate/text.ts';
import { SCHEMA } from '../../../core/restate/values.ts';
import { anyOfText, intervals, listed, listOf, logsText, names, plural } from '../../../core/text.ts';
import {
  describeState,
  summarizeHosts,
  summarizeMembers,
  summarizeSurvivors,
} from '../../../engines/metastore/newCluster/text.ts';
import { describeUnconfirmed } from '../../../engines/restate/observe/tails.ts';
import { byLogs, endingText, MOST_IN_FULL, mergeAlike, titleOf } from '../../../plans/text.ts';
import { describePlannedSources, describeSourcesAfter } from './eventSourcesText.ts';
import { awaitsCheck, listDoubtedNodes } from './pendingEnds.ts';
import type { RegistersPlan } from './schema.ts';
import type { RegistersOutcome } from './settle.ts';

/** Formats a plan to rebuild Restate's set of registers, for the operator to review. */
export function registersText(plan: RegistersPlan, isVerbose: boolean): string {
  return listOf(
    titleOf(plan, `${verdictText(plan)}, ${storeText(plan)}`),
    ...(isVerbose ? evidenceText(plan) : summarizeEvidence(plan)),
    ...(plan.ignoredRegisters ?? []).map(describeIgnored),
    ...describePlannedSources(plan),
    ...plan.unknowns.flatMap(({ what, consequence, supply }) => [
      `NOT KNOWN: ${what}. ${consequence}`,
      `  Possible sources: ${supply}.`,
    ]),
    ...endingText(isVerbose ? plan : { ...plan, problems: mergeAlike(plan.problems) }, {
      hasUnresolved: plan.verdict !== 'proven',
    }),
  ).join('\n');
}

function evidenceText(plan: RegistersPlan): string[] {
  return [
    ...etcdText(plan),
    ...nodesText(plan),
    ...plan.registers.map(registerText),
    ...plan.logs.flatMap((log) => ['', ...logText(plan, log, true)]),
  ];
}

function summarizeEvidence(plan: RegistersPlan): string[] {
  return [...summarizeParts(plan), ...describeSources(plan.registers), ...plainTogether(plan)];
}

export function summarizeParts({ newEtcd, nodes }: RegistersPlan): string[] {
  const states = [...grouped(nodes, nodeState)].map(
    ([state, own]) => `${names(own.map(({ name }) => name))} ${state}`,
  );
  return listOf(
    ...summarizeMembers(newEtcd?.members ?? []),
    ...summarizeHosts(newEtcd),
    ...summarizeSurvivors(newEtcd?.survivors ?? []),
    states.length > 0 && `Nodes: ${states.join('; ')}`,
  );
}

function nodeState({ state }: RegistersPlan['nodes'][number]): string {
  return state === 'silent' ? 'UNREACHABLE' : state;
}

const PENDING = 'UNPROVEN SO FAR';

/** The logs can be proven while services are missing, so the text reports the two separately. */
export function verdictText(plan: RegistersPlan): string {
  const { verdict, unknowns, logs } = plan;
  const isPending =
    verdict === 'unproven' &&
    listDoubtedNodes(plan).length === 0 &&
    logs.every((log) => log.verdict === 'proven' || awaitsCheck(plan, log));
  const word = isPending ? PENDING : nameVerdict(plan);
  return unknowns.some(({ mayBeMissing }) => mayBeMissing) ? `logs ${word}, SERVICES MAY BE MISSING` : word;
}

function nameVerdict(plan: RegistersPlan, verdict: Verdict = plan.verdict): string {
  return verdict === 'proven' && mayLackNodes(plan) ? 'PROVEN IF NO NODE IS MISSING' : verdict.toUpperCase();
}

export function mayLackNodes({ unknowns }: RegistersPlan): boolean {
  return unknowns.some(({ code }) => code === 'LOG_SERVERS');
}

const STORES: Readonly<Record<StoreKind, string>> = {
  builtin: 'the built-in metadata store',
  etcd: 'the etcd',
  'object-store': 'the object store',
};

function storeText({ store }: RegistersPlan): string {
  const words = { serves: 'serves', empty: 'is empty', lost: 'is LOST' } as const;
  return `${STORES[store.kind]} ${words[store.state]}`;
}

/** Describes the members and survivors of an etcd that is being replaced. */
function etcdText({ newEtcd }: RegistersPlan): string[] {
  if (newEtcd === undefined) return [];
  const members = newEtcd.members.map(
    (member) =>
      `  ${member.name} at ${member.clientUrl}: ${describeState(member)}${member.detail ? ` (${member.detail})` : ''}`,
  );
  const survivors = newEtcd.survivors.map(({ name, chosen, registers, engine, problems }) => {
    const held = engine === undefined ? problems.join(' ') : versionsText(registers);
    return `  ${chosen ? 'restored from' : 'survived on'} ${name}: ${held}`;
  });
  return [...members, ...survivors];
}

function nodesText({ nodes }: RegistersPlan): string[] {
  return nodes.map((node) => {
    const { id, name, address, setAside } = node;
    const aside = setAside ? ', its copy of the lost store will be moved aside' : '';
    return `  ${id ?? 'N?'}  ${name} at ${address}: ${nodeState(node)}${aside}`;
  });
}

/** A source is followed by a comma and by the changes that were made to its registers. */
function describeSources(registers: RegistersPlan['registers']): string[] {
  const sources = new Set(registers.flatMap(({ action, from }) => (action === 'write' ? from : [])));
  const texts = [...grouped([...sources], (from) => from.split(', ', 1).join())].map(([name, own]) => {
    const changes = own.flatMap((from) => from.slice(name.length + 2) || []);
    return changes.length === 0 ? name : `${name} (${changes.join('; ')})`;
  });
  return listOf(texts.length > 0 && `The registers come from ${listed(texts)}.`);
}

/**
 * Logs that need no consent of their own share a line with similar logs. `--verbose` shows the segments and positions of
 * each.
 */
function plainTogether(plan: RegistersPlan): string[] {
  const { logs, needs } = plan;
  const isPending = (log: RestateLogPlan): boolean =>
    awaitsCheck(plan, log) && listDoubtedNodes(plan).length === 0;
  const isPlain = ({ loss, verdict, logId }: RestateLogPlan): boolean =>
    loss.lost.length === 0 && verdict !== 'contradiction' && !hasConsent(needs, 'accept-unproven', logId);
  const plain = logs.filter(isPlain).map((log) => ({
    logId: log.logId,
    text: listOf(
      `${isPending(log) ? PENDING : nameVerdict(plan, log.verdict)}; the last segment is ${log.lastSegment}`,
      log.completed > 0 && 'segments that are missing from every register were found on the log-servers',
      log.loss.possiblyLost.length > 0 &&
        'records stored at the end are kept, although they may never have been acknowledged',
    ).join('; '),
  }));
  return [
    ...byLogs(plain),
    ...logs.filter((log) => !isPlain(log)).flatMap((log) => logText(plan, log, false)),
  ];
}

function registerText(register: PlannedRegister): string {
  return `  ${register.key}: ${versionText(register)}`;
}

function versionText({ version, from, action, before }: RegistersPlan['registers'][number]): string {
  const was = before === null ? 'currently absent' : `currently version ${before}`;
  return action === 'keep' ? `version ${version} is correct` : `version ${version} from ${from} (${was})`;
}

function logText(plan: RegistersPlan, log: RestateLogPlan, isVerbose: boolean): string[] {
  const completed = log.completed > 0 ? `, ${log.completed} of them found on the log-servers` : '';
  return listOf(
    `Log ${log.logId}: ${nameVerdict(plan, log.verdict)}, ${plural(log.segments.length, 'segment')}${completed}; ` +
      `the last one is ${log.lastSegment}`,
    ...(isVerbose ? [...pictureText(logPicture(log)), ...log.segments.map(segmentText)] : []),
    ...log.dropped.map(({ logletId, because }) => `  ${logletId} is left out: ${because}`),
    log.loss.lost.length > 0 && `  LOST: ${intervals(log.loss.lost)}`,
    ...describeLoss(log),
    log.loss.possiblyLost.length > 0 &&
      `  Stored at the end, perhaps never acknowledged, kept: ${intervals(log.loss.possiblyLost)}`,
    log.wouldSettle.length > 0 && `  To resolve this, bring back any of these: ${anyOfText(log.wouldSettle)}`,
  );
}

/**
 * The plan does not record the tail of an open segment, so a chain of only that segment has no scale to draw.
 */
function logPicture({ segments, lastSegment, loss }: RestateLogPlan): Picture | undefined {
  const loglets = segments.filter(({ kind }) => kind === 'replicated');
  if (loglets[0]?.end === undefined) return undefined;
  return chainPicture({
    segments: loglets.map((segment) => ({ ...segment, holders: segment.responders })),
    trimPoint: 0n,
    tail: loglets.at(-1)?.end,
    isWritable: lastSegment === 'active',
    lost: loss.lost,
    possiblyLost: [],
  });
}

function segmentText(segment: RestateLogPlan['segments'][number]): string {
  const { index, start, end, kind, logletId, nodeset, replication, sealedOn, responders, evidence } = segment;
  const range = `${start} to ${end ?? '…'}`;
  if (kind !== 'replicated') return `  ${index}  ${range}  ${kind}`;
  const sealed = sealedOn.length > 0 ? `, sealed on ${names(sealedOn)}` : '';
  return (
    `  ${index}  ${range}  ${logletId} on ${names(nodeset)} ${replication ?? ''}; answering: ` +
    `${names(responders)}${sealed}; ${evidence.join('; ')}`
  );
}

export function writtenText(plan: RegistersPlan, applied: Omit<RegistersOutcome, 'plan'>): string {
  const written = new Set([
    ...plan.registers.flatMap(({ key, action }) => (action === 'write' ? nameInForce(key) : [])),
    ...(applied.services ?? []).flatMap(({ key, outcome }) =>
      ['current', 'unchecked'].includes(outcome) ? [] : key,
    ),
  ]);
  const correct = plan.registers.filter(({ key }) => !written.has(nameInForce(key)));
  return [
    `${plan.cluster.name} has its registers again: ${written.size} written, ${correct.length} already correct.`,
    ...describeVerdict(plan),
    ...byLogs(
      applied.results.map(({ logId, writable, tail, ...why }) => {
        const taking =
          applied.results.length > MOST_IN_FULL
            ? 'accepting records'
            : `accepts records, its tail is ${tail}`;
        return { logId, text: writable ? taking : describeUnconfirmed(why, 'ACCEPTS NO RECORDS yet') };
      }),
    ),
    ...describeServicesAfter(plan, applied.services),
    ...plan.logs.flatMap((log) =>
      log.loss.application
        ? [`Log ${log.logId}: LOST ${intervals(log.loss.lost)}`, ...describeLoss(log)]
        : [],
    ),
    ...describeApplication(applied),
    ...notJoined(applied.missing),
    ...describeSourcesAfter(plan, applied),
  ].join('\n');
}

/** The plan's verdict may have been pending, so the result states the final one. */
function describeVerdict(plan: RegistersPlan): string[] {
  const { verdict, logs, nodes, stated } = plan;
  const doubted = listDoubtedNodes(plan);
  const silent = nodes.filter(({ state, emptied }) => state === 'silent' || emptied).map(({ name }) => name);
  const older = joiningNodes(plan).flatMap(({ id, name }) => (doubted.some((one) => one === id) ? name : []));
  const idsWith = (isIt: (log: RestateLogPlan) => boolean): string[] =>
    logs.filter(isIt).map(({ logId }) => logId);
  const unproven = idsWith((log) => log.verdict !== 'proven');
  const guessed = idsWith(({ undecided }) => undecided !== undefined);
  return listOf(
    `Verdict on the logs: ${nameVerdict(plan)}${unproven.length > 0 ? ` for ${logsText(unproven)}` : ''}.`,
    verdict !== 'proven' &&
      silent.length > 0 &&
      stated.lost === undefined &&
      `ATTENTION: The logs continue without the records on ${names(silent)}. If another disk was empty or an older copy, ` +
        'acknowledged work is missing.',
    older.length > 0 &&
      `ATTENTION: Acknowledged records were missing on ${names(older)}. Any work that no reachable disk had is lost.`,
    guessed.length > 0 &&
      `ATTENTION: Ends of segments were guessed in ${logsText(guessed)}. ${RISK_OF_WRONG_END}`,
  );
}

function describeServicesAfter(
  { unknowns }: RegistersPlan,
  services: RegistersOutcome['services'] = [],
): string[] {
  const { outcome, appliedVersion } = services.find(({ key }) => key === SCHEMA) ?? {};
  // The partitions of Restate 1.6 have no copy of the deployments, so they confirm nothing.
  const isConfirmed = outcome === 'current' && appliedVersion !== undefined;
  return [
    ...services.flatMap(describeRecovered),
    ...unknowns
      .filter(({ mayBeMissing }) => mayBeMissing && outcome !== 'recovered')
      .map(({ code, what, consequence }) => {
        if (code === 'SERVICES_OWNER') return `ATTENTION: ${consequence}`;
        return isConfirmed
          ? 'No partition uses later deployments than those that were written.'
          : `MAY BE MISSING: ${what}. ${HOW_TO_SEE_SERVICES}`;
      }),
  ];
}
