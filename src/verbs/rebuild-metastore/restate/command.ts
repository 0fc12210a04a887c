import type { Options } from '../../../cli/options.ts';
import { nextCommand } from '../../../core/commandLine.ts';
import type { ExitCode } from '../../../core/errorCatalogue.ts';
import { EXIT } from '../../../core/errorCatalogue.ts';
import { refusal } from '../../../core/errors.ts';
import type { StoreKind } from '../../../core/restate/evidence.ts';
import { EPOCH_PREFIX } from '../../../core/restate/values.ts';
import { anyOfText, intervals, listOf, names } from '../../../core/text.ts';
import type { RestateConnection } from '../../../engines/connection.ts';
import type { EtcdRemains } from '../../../engines/metastore/survivors.ts';
import { describeUnconfirmed } from '../../../engines/restate/observe/tails.ts';
import { evidenceFrom } from '../../../plans/evidence.ts';
import type { PlanApp, PlanKind } from '../../../plans/flow.ts';
import { finishPlan, nextByDecision, refuseByDecision } from '../../../plans/flow.ts';
import type { Picture } from '../../../plans/picture/picture.ts';
import { chainPicture } from '../../../plans/picture/picture.ts';
import { pictureText } from '../../../plans/picture/text.ts';
import { recapLoss } from '../../../plans/recap.ts';
import { runProcedure } from '../../../plans/steps.ts';
import { byLogs, endingText, MOST_IN_FULL, notJoined, titleOf, versionsText } from '../../../plans/text.ts';
import { describeApplication, describeLoss, needsAttention } from './applicationText.ts';
import { planRegisters, registersSteps } from './apply.ts';
import { observeForRebuild } from './observe.ts';
import { registersConsent, statedIn } from './request.ts';
import type { NewEtcd, PlannedRegister, RegistersPlan, RestateLogPlan } from './schema.ts';
import type { RegistersApplied } from './settle.ts';

interface RebuildRequest {
  readonly command: RegistersPlan['command'];
  readonly remains?: EtcdRemains;
  readonly newEtcd?: NewEtcd | undefined;
}

/**
 * `rebuild-metastore` and `force-new-cluster`: rebuilds all registers of a Restate cluster from the surviving
 * evidence.
 */
export async function rebuildRegisters(
  app: PlanApp,
  connection: RestateConnection,
  options: Options<'rebuild-metastore'>,
  { command, remains, newEtcd }: RebuildRequest,
): Promise<ExitCode> {
  refuseOthers(options);
  const stated = statedIn(app, options);
  const evidence = evidenceFrom(app, options);
  const stage = app.reporter.stage('querying every node');
  const extra = { ...evidence, stated };
  const observation = await observeForRebuild(connection, extra, newEtcd && remains);
  const answering = observation.nodes.filter(({ answer }) => answer.kind === 'answered');
  stage.done(`${answering.length} of ${observation.nodes.length} nodes answer`);
  if (answering.length === 0)
    throw refusal('E_UNREACHABLE', {
      message:
        `None of the nodes at ${observation.nodes.map(({ address }) => address).join(', ')} is reachable. ` +
        'A rebuild needs reachable log-servers.',
      hint:
        'Start the nodes, or check their addresses. ' +
        'Do not restart nodes that are still running, because they hold the registers in memory.',
    });
  const { plan } = planRegisters({
    command,
    observation,
    stated,
    consent: registersConsent(options),
    newEtcd,
  });
  return finishPlan(app, connection, { plan, evidence, kind: registersKind }, options);
}

/**
 * Rejects the flags that apply only to native clusters. Silently ignoring them would mislead the operator.
 */
function refuseOthers(options: Options<'rebuild-metastore'>): void {
  options.refuse(['reconfigure'], 'does not apply to Restate, whose nodes reconfigure their logs themselves');
  options.refuse(
    ['fromCaches', 'fromMetastore', 'into'],
    'does not apply to Restate. The caches are read from the nodes, ' +
      'and `metaStore` in the configuration selects the store to fill',
  );
}

export const registersKind: PlanKind<RegistersPlan> = {
  recap: (plan) => [
    `Verdict: ${verdictText(plan)}.`,
    // On Restate, the records in `possiblyLost` are kept.
    recapLoss(
      plan.logs.map(({ logId, loss }) => ({ logId, verdict: plan.verdict, loss: { lost: loss.lost } })),
    ),
  ],
  steps: registersSteps,
  text: (plan, { isVerbose }) => registersText(plan, isVerbose),
  // The operator should learn about an unusable etcd survivor before confirming.
  exitCode: (plan) =>
    isClear(plan) && (plan.newEtcd === undefined || plan.problems.length === 0) ? EXIT.done : EXIT.attention,
  // `assess` says whether the nodes must be emptied before the restore.
  next: (plan, typed) => (shouldRestore(plan) ? nextCommand('assess') : nextByDecision(plan, typed)),
  refuseUnlessApplicable,
  apply: async (plan, { connection, evidence, registerStoreAdmin, ...context }) => {
    const admin = plan.newEtcd && (await registerStoreAdmin());
    const extra = { ...evidence, stated: plan.stated };
    const input = { ...context, plan, admin, extra, reporter: connection.reporter };
    const { plan: done, ...applied } = await runProcedure(registersSteps(plan), input);
    const isWhole =
      applied.results.every((log) => log.writable) &&
      applied.missing.length === 0 &&
      !needsAttention(applied);
    return {
      // Report what was actually written and lost, rather than what the reviewed plan predicted.
      results: { registers: done.registers, logs: done.logs, ...applied },
      text: writtenText(done, applied),
      next: applied.results.every(({ writable }) => writable)
        ? '`vlog-dr verify`, and then `vlog-dr backup`, ' +
          'because a backup holds metadata that the log-servers do not have.'
        : '`vlog-dr assess` shows the cause and what to run. The registers that were written stay in place.',
      exit: isWhole && isClear(done) ? EXIT.done : EXIT.attention,
    };
  },
};

function isClear({ decision, verdict, unknowns }: RegistersPlan): boolean {
  return (
    decision !== 'refuse' &&
    verdict === 'proven' &&
    !unknowns.some(({ guessed, mayBeMissing }) => guessed || mayBeMissing)
  );
}

function shouldRestore({ repositoryAhead, decision }: RegistersPlan): boolean {
  return repositoryAhead?.dataUntil !== undefined && decision === 'refuse';
}

function refuseUnlessApplicable(plan: RegistersPlan): void {
  const message = plan.problems.join(' ');
  if (plan.verdict === 'contradiction')
    throw refusal('E_CONTRADICTION', { message, hint: 'Supply the missing information, and plan again.' });
  if (plan.newEtcd === undefined && plan.store.kind !== 'builtin' && plan.store.state === 'lost')
    throw refusal('E_METASTORE_UNAVAILABLE', { message });
  if (shouldRestore(plan))
    refuseByDecision(
      plan,
      'E_CONSENT_MISSING',
      (missing) =>
        'Run `vlog-dr assess`, which explains the restore. ' +
        `To continue with the shorter logs instead, add ${missing.join(' ')}.`,
    );
  refuseByDecision(plan);
}

/** Formats a plan to rebuild Restate's set of registers, for the operator to review. */
function registersText(plan: RegistersPlan, isVerbose: boolean): string {
  const isInFull = isVerbose || plan.logs.length <= MOST_IN_FULL;
  return [
    titleOf(plan, `${verdictText(plan)}, ${storeText(plan)}`),
    ...etcdText(plan),
    ...nodesText(plan),
    ...(isInFull
      ? [...plan.registers.map(registerText), ...plan.logs.flatMap((log) => logText(log))]
      : [...epochsTogether(plan.registers), ...plainTogether(plan.logs)]),
    ...plan.unknowns.flatMap(({ what, consequence, supply }) => [
      '',
      `NOT KNOWN: ${what}. ${consequence}`,
      `  Possible sources: ${supply}.`,
    ]),
    '',
    ...endingText(plan),
  ].join('\n');
}

/** The logs can be proven while services are missing, so the text reports the two separately. */
function verdictText({ verdict, unknowns }: RegistersPlan): string {
  const word = verdict.toUpperCase();
  return unknowns.some(({ mayBeMissing }) => mayBeMissing) ? `logs ${word}, SERVICES MAY BE MISSING` : word;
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
    ({ name, clientUrl, state, detail }) =>
      `  ${name} at ${clientUrl}: ${state}${detail ? ` (${detail})` : ''}`,
  );
  const survivors = newEtcd.survivors.map(({ name, chosen, registers, engine, problems }) => {
    const held = engine === undefined ? problems.join(' ') : versionsText(registers);
    return `  ${chosen ? 'restored from' : 'survived on'} ${name}: ${held}`;
  });
  return [...members, ...survivors];
}

function nodesText({ nodes }: RegistersPlan): string[] {
  return nodes.map(({ id, name, address, state, setAside }) => {
    const aside = setAside ? ', its copy of the lost store will be moved aside' : '';
    return `  ${id ?? 'N?'}  ${name} at ${address}: ${state === 'silent' ? 'UNREACHABLE' : state}${aside}`;
  });
}

/**
 * Groups the epoch registers into shared lines. Each partition has one, and most are raised to the same
 * version.
 */
function epochsTogether(registers: RegistersPlan['registers']): string[] {
  const isEpoch = ({ key }: { readonly key: string }) => key.startsWith(EPOCH_PREFIX);
  const epochs = registers.filter(isEpoch).map((register) => ({
    logId: register.key.slice(EPOCH_PREFIX.length),
    text: `leader epoch, ${versionText(register)}`,
  }));
  return [...registers.filter((one) => !isEpoch(one)).map(registerText), ...byLogs(epochs, '  ')];
}

/**
 * Logs that need no consent share a line with similar logs. `--verbose` shows the segments and positions of
 * each.
 */
function plainTogether(logs: readonly RestateLogPlan[]): string[] {
  const isPlain = ({ verdict, loss }: RestateLogPlan) => verdict === 'proven' && loss.lost.length === 0;
  const plain = logs.filter(isPlain).map(({ logId, verdict, lastSegment, completed, loss }) => ({
    logId,
    text: listOf(
      `${verdict.toUpperCase()}; the last segment is ${lastSegment}`,
      completed > 0 && 'segments that are missing from every register were found on the log-servers',
      loss.possiblyLost.length > 0 &&
        'records stored at the end are kept, although they may never have been acknowledged',
    ).join('; '),
  }));
  return [
    ...(plain.length === 0 ? [] : ['', ...byLogs(plain)]),
    ...logs.filter((log) => !isPlain(log)).flatMap((log) => logText(log, [])),
  ];
}

function registerText(register: PlannedRegister): string {
  return `  ${register.key}: ${versionText(register)}`;
}

function versionText({ version, from, action, before }: RegistersPlan['registers'][number]): string {
  const was = before === null ? 'currently absent' : `currently version ${before}`;
  return action === 'keep' ? `version ${version} is correct` : `version ${version} from ${from} (${was})`;
}

/** If there are many logs, the caller passes no `segments` to keep the output short. */
function logText(log: RestateLogPlan, segments = log.segments): string[] {
  const completed = log.completed > 0 ? `, ${log.completed} of them found on the log-servers` : '';
  return listOf(
    '',
    `Log ${log.logId}: ${log.verdict.toUpperCase()}, ${log.segments.length} segments${completed}; ` +
      `the last one is ${log.lastSegment}`,
    ...pictureText(logPicture(log)),
    ...segments.map(segmentText),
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

function writtenText(plan: RegistersPlan, applied: Omit<RegistersApplied, 'plan'>): string {
  const written = plan.registers.filter(({ action }) => action === 'write').length;
  return [
    `${plan.cluster.name} has its registers again: ${written} written, ` +
      `${plan.registers.length - written} already correct.`,
    ...byLogs(
      applied.results.map(({ logId, writable, tail, ...why }) => {
        const taking =
          applied.results.length > MOST_IN_FULL ? 'accepts records' : `accepts records, its tail is ${tail}`;
        return { logId, text: writable ? taking : describeUnconfirmed(why, 'ACCEPTS NO RECORDS yet') };
      }),
    ),
    ...plan.unknowns.flatMap(({ what, consequence, mayBeMissing }) =>
      mayBeMissing ? [`MAY BE MISSING: ${what}. ${consequence}`] : [],
    ),
    ...plan.logs.flatMap((log) =>
      log.loss.application
        ? [`Log ${log.logId}: LOST ${intervals(log.loss.lost)}`, ...describeLoss(log)]
        : [],
    ),
    ...describeApplication(applied),
    ...notJoined(applied.missing),
  ].join('\n');
}
