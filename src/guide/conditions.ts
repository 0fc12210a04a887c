import { grouped } from '../core/compare.ts';
import { type Assessment, remembersRegisters } from '../core/findings/assessment.ts';
import { NOT_EXAMINED } from '../core/findings/margin.ts';
import { isEnsemble } from '../core/native/logletKinds.ts';
import { splitList } from '../core/quantities.ts';
import { findStandalone, listDownVoters } from '../core/voters.ts';
import type { DownMember } from '../engines/metastore/downMembers.ts';
import type { Condition } from './format.ts';
import type { AnswerValue } from './progress.ts';

/**
 * The input against which conditions are evaluated: one assessment, the answers so far, and the files on this
 * machine.
 */
export interface ConditionInput {
  readonly assessment: Assessment;
  readonly answers: ReadonlyMap<string, AnswerValue>;
  /** The files that `file` conditions refer to, keyed by the name in the condition. */
  readonly files: ReadonlyMap<string, FoundFile>;
  /** Present only if a condition asks for it, because it takes a login to each host. */
  readonly downMembers?: readonly DownMember[] | undefined;
}

export interface FoundFile {
  /**
   * An absolute path, because the operator may create the file from another directory than the one where the
   * playbook started.
   */
  readonly path: string;
  readonly exists: boolean;
}

/**
 * Returns the reasons why a condition does not hold, as full sentences; empty if it holds. Pure. A condition
 * that fails always gives a reason, so that every refusal can be explained.
 */
export function unmet({ any: alternatives = [], not, ...atoms }: Condition, input: ConditionInput): string[] {
  const isOneSo = alternatives.some((one) => holds(one, input));
  return [
    ...KEYS.flatMap((key) => checked(key, atoms, input)),
    ...new Set(isOneSo ? [] : alternatives.flatMap((one) => unmet(one, input))),
    ...(not !== undefined && holds(not, input) ? [describeUnmet(not, input)] : []),
  ];
}

export function holds(condition: Condition, input: ConditionInput): boolean {
  return unmet(condition, input).length === 0;
}

/**
 * Explains why a `not` condition fails. Only findings have details; for other conditions, the keys are
 * listed.
 */
function describeUnmet({ finding, ...rest }: Condition, { assessment }: ConditionInput): string {
  const [found] = selectFindings(finding ?? [], assessment);
  if (found !== undefined) return `${found.code}: ${found.message}`;
  return `These findings remain: ${Object.keys(rest).join(', ')}.`;
}

/**
 * Returns the findings that a condition's codes select. On Restate, `METASTORE_LOST` also selects a store that cannot
 * be reached, and `METASTORE_UNREACHABLE` selects only etcd.
 */
export function selectFindings(codes: readonly string[], assessment: Assessment): Assessment['findings'] {
  const { cluster, metaStore, findings } = assessment;
  const mayBeLost = codes.includes('METASTORE_LOST') && findings.every(({ code }) => code !== 'CLUSTER_LOST');
  return findings.filter(({ code }) =>
    cluster.engine === 'restate' && code === 'METASTORE_UNREACHABLE'
      ? mayBeLost || (metaStore.kind === 'etcd' && codes.includes(code))
      : codes.includes(code),
  );
}

type Atoms = Omit<Condition, 'any' | 'not'>;

/**
 * One check for each key. A check returns sentences that describe the actual state, or none if the condition
 * holds.
 */
const CHECKS: {
  readonly [Key in keyof Atoms]-?: (
    wanted: NonNullable<Atoms[Key]>,
    input: ConditionInput,
  ) => readonly string[];
} = {
  finding: (codes, { assessment }) =>
    unless(selectFindings(codes, assessment).length > 0, `There is no finding ${codes.join(' or ')}.`),

  // All registers of a Restate cluster are backed up together, so a backup may exist even if the list of logs
  // is unknown.
  backup: (wanted, { assessment: { backup, logs } }) =>
    asWanted(
      wanted === 'some',
      backup.lastVersion !== null || logs.some((log) => log.backup.lastVersion !== null),
      'The repository holds a snapshot of this cluster.',
      'The repository holds no snapshot of this cluster, or does not answer.',
    ),

  metaStore: (wanted, { assessment: { metaStore } }) =>
    unless(
      wanted.includes(metaStore.health),
      `The MetaStore ${metaStore.isUnusable ? 'cannot be used' : `is ${metaStore.health}`}.`,
    ),

  metaStoreKind: (wanted, { assessment: { metaStore } }) => {
    // A file MetaStore is recovered in the same way whether or not it is accessed over HTTP.
    const actual = metaStore.kind.replace(/^file-http$/, 'file');
    const isSo = wanted.some((kind) => kind === actual);
    return unless(isSo, `The MetaStore is of kind ${actual}.`);
  },

  memberDown: (wanted, { assessment: { metaStore } }) => {
    // No member can return to a standalone server.
    const down = findStandalone(metaStore.members)
      ? []
      : listDownVoters(metaStore.members).map(({ id }) => id);
    return asWanted(
      wanted,
      down.length > 0,
      `These members do not serve: ${down.join(', ')}.`,
      'No voting member is down.',
    );
  },

  memberAnswers: (wanted, { assessment: { metaStore } }) =>
    asWanted(
      wanted,
      metaStore.members.some(({ state }) => state === 'ok'),
      'A member of the MetaStore answers.',
      'No member of the MetaStore answers.',
    ),

  downMembers: (wanted, { downMembers = [] }) =>
    wanted === 'wiped'
      ? unless(
          downMembers.some(({ hasData }) => hasData === false),
          'No member is known to have lost its data.',
        )
      : unless(
          downMembers.length > 0 && downMembers.every(({ hasData }) => hasData),
          'The members that are down are not known to have their data.',
        ),

  registers: (wanted, { assessment: { logs } }) =>
    asWanted(
      wanted === 'some',
      logs.some(({ chainFrom }) => chainFrom === 'register'),
      'The MetaStore holds registers.',
      'No register can be read.',
    ),

  rebuild: (wanted, { assessment: { logs } }) => {
    // The cluster's verdict is that of its worst log.
    const verdicts = logs.map((log) => log.ifMetaStoreLost.verdict);
    const weakest =
      (['contradiction', 'unproven'] as const).find((verdict) => verdicts.includes(verdict)) ?? 'proven';
    return unless(wanted.includes(weakest), `A rebuild would be ${weakest}.`);
  },

  logs: (wanted, { assessment: { logs } }) =>
    asWanted(wanted === 'some', logs.length > 0, 'The cluster already has logs.', 'The cluster has no logs.'),

  writable: (wanted, { assessment }) => {
    const stuck = assessment.logs.filter((log) => !countsAsWritable(log, assessment));
    const what = stuck.map(({ logId, taking }) => `log ${logId} takes ${taking}`);
    return asWanted(wanted, stuck.length === 0, 'All logs take appends.', `No appends: ${what.join(', ')}.`);
  },

  zoneLost: (wanted, { assessment }) => {
    const lost = lostZones(assessment);
    return asWanted(
      wanted,
      lost.length > 0,
      `All servers of ${lost.join(' and ')} are unreachable.`,
      'No zone has lost all of its servers.',
    );
  },

  needsNewDisks: (wanted, { assessment }) =>
    asWanted(
      wanted,
      needsNewDisks(assessment),
      'Too few servers are usable without the new disks.',
      'No new disk has to be admitted first.',
    ),

  lastLogletSilent: (wanted, { assessment: { logs } }) => {
    const lasts = logs.map(({ segments }) => segments.at(-1));
    return asWanted(
      wanted,
      lasts.some((last) => last?.sealable === false && last.responders.length === 0),
      'No member of the last loglet of some log is reachable.',
      'The last loglet of every log has a reachable member.',
    );
  },

  // Only the plan of a restore can tell whether the backed-up entries are the missing ones.
  entriesBackedUp: (wanted, { assessment: { logs } }) =>
    asWanted(
      wanted,
      logs.some(({ segments, data }) => data != null && segments.some(({ missing }) => missing.length > 0)),
      'The repository holds entries of a log that has gaps.',
      'The repository holds no entries of the logs that have gaps.',
    ),

  // The finding proposes `--readmit` instead if the node's directory holds its log-store.
  downNodesWiped: (wanted, { assessment }) => {
    const down = selectFindings(['SERVER_UNREACHABLE'], assessment).flatMap(({ servers = [] }) => servers);
    const wiped = selectFindings(['STORAGE_DATA_LOSS'], assessment).flatMap(({ next, servers = [] }) =>
      next?.args.includes('--rejoin') ? servers : [],
    );
    return asWanted(
      wanted,
      down.length > 0 && down.every((name) => wiped.includes(name)),
      'Every unreachable node has lost its data.',
      'The unreachable nodes are not known to have lost their data.',
    );
  },

  repairable: (wanted, { assessment: { findings } }) =>
    asWanted(
      wanted,
      findings.some(({ next }) => next?.verb === 'repair'),
      'A finding proposes a repair.',
      'No finding proposes a repair.',
    ),

  remembered: (wanted, { assessment: { logServers } }) =>
    asWanted(
      wanted,
      logServers.some(remembersRegisters),
      'A reachable node still has the registers in memory.',
      'No reachable node has the registers in memory.',
    ),

  zookeeper: (wanted, { assessment: { logServers } }) =>
    asWanted(
      wanted,
      logServers.some((store) => isEnsemble(store) && store.state === 'ok'),
      'A ZooKeeper ensemble is in service.',
      'No ZooKeeper ensemble is in service.',
    ),

  healthy: (wanted, { assessment: { verdict, findings } }) => {
    const wrong = new Set(findings.filter(({ severity }) => severity !== 'info').map(({ code }) => code));
    return asWanted(
      wanted,
      verdict === 'ok',
      'Nothing is wrong.',
      `Something is wrong: ${[...wrong].join(', ')}.`,
    );
  },

  servers: ({ ids, state: wanted }, { assessment, answers }) =>
    filledAll(ids, answers).flatMap((id) => {
      const state = assessment.logServers.find((server) => server.id === id)?.state;
      const isSo = state !== undefined && wanted.includes(state);
      return unless(isSo, `${id} is ${state ?? 'not in the configuration'}.`);
    }),

  avoids: ({ servers, logs }, { assessment, answers }) => {
    const avoided = filledAll(servers, answers);
    const only = logs && filledAll(logs, answers);
    return assessment.logs
      .filter(({ logId }) => only?.includes(logId) !== false)
      .flatMap(({ logId, segments }) => {
        const there = (segments.at(-1)?.nodeset ?? []).filter((id) => avoided.includes(id));
        return unless(there.length === 0, `The last loglet of log ${logId} is on ${there.join(', ')}.`);
      });
  },

  appendsTo: ({ kind, logs }, { assessment, answers }) =>
    filledAll(logs, answers).flatMap((id) => {
      const log = assessment.logs.find(({ logId }) => logId === id);
      if (log === undefined || !countsAsWritable(log, assessment)) return `Log ${id} takes no appends.`;
      const actual = log.segments.at(-1)?.kind ?? 'native';
      return unless(actual === kind, `The last loglet of log ${id} is of kind ${actual}.`);
    }),

  answer: (wanted, { answers }) =>
    Object.entries(wanted).flatMap(([step, values]) =>
      unless(
        [answers.get(step) ?? []].flat().some((value) => values.includes(value)),
        `The answer to ${step} is not ${values.join(' or ')}.`,
      ),
    ),

  answered: (step, { answers }) => unless(Boolean(answers.get(step)), `The question ${step} was skipped.`),

  file: (name, { answers, files }) => {
    const file = filled(name, answers);
    const { path, exists } = files.get(file) ?? { path: file, exists: false };
    return unless(exists, `${path} does not exist.`);
  },
};
const KEYS = Object.keys(CHECKS) as (keyof Atoms)[];

function checked<Key extends keyof Atoms>(key: Key, atoms: Atoms, input: ConditionInput): readonly string[] {
  const wanted = atoms[key];
  const check = CHECKS[key] as (wanted: Atoms[Key], input: ConditionInput) => readonly string[];
  return wanted === undefined ? [] : check(wanted, input);
}

function unless(isSo: boolean, otherwise: string): string[] {
  return isSo ? [] : [otherwise];
}

/** Describes the actual state if it differs from the wanted one. */
function asWanted(wanted: boolean, isSo: boolean, so: string, notSo: string): string[] {
  return unless(wanted === isSo, isSo ? so : notSo);
}

/**
 * The zones (from `region/zone/rack`) whose servers are all unreachable, provided that some other zone is
 * reachable.
 */
function lostZones(assessment: Assessment): string[] {
  const zones = groupByZone(assessment);
  const lost = [...zones].filter(([, servers]) => servers.every(({ state }) => state === 'unreachable'));
  return lost.length < zones.size ? lost.map(([zone]) => zone).sort() : [];
}

function needsNewDisks(assessment: Assessment): boolean {
  const zones = [...groupByZone(assessment).values()].map((servers) => servers.map(({ state }) => state));
  const states = zones.flat();
  const hasMajority = states.filter((state) => state === 'ok').length > states.length / 2;
  return zones.some((zone) => zone.includes('unadmitted') && !(hasMajority && zone.includes('ok')));
}

function groupByZone({ logServers }: Assessment) {
  const inService = logServers.filter(({ state, kind }) => state !== 'retired' && kind === undefined);
  return grouped(inService, ({ location }) => location.split('/').slice(0, 2).join('/'));
}

/** Returns the condition and all conditions nested in it. */
function flatten(condition: Condition | undefined): Condition[] {
  if (condition === undefined) return [];
  return [condition, ...(condition.any ?? []).flatMap(flatten), ...flatten(condition.not)];
}

export function filesIn(condition: Condition | undefined): string[] {
  return flatten(condition).flatMap(({ file }) => file ?? []);
}

export function needsHosts(condition: Condition | undefined): boolean {
  return flatten(condition).some(({ downMembers }) => downMembers !== undefined);
}

/** Every finding code that a condition names. */
export function codesIn(condition: Condition | undefined): string[] {
  return flatten(condition).flatMap(({ finding }) => finding ?? []);
}

export function answersIn(condition: Condition | undefined): (readonly [step: string, value: string])[] {
  return flatten(condition).flatMap(({ answer = {}, answered }) =>
    Object.entries(answered === undefined ? answer : { [answered]: [''], ...answer }).flatMap(
      ([step, values]) => values.map((value) => [step, value] as const),
    ),
  );
}

/** Replaces each `${name}` with the answer to that step. Several answers are joined by commas. */
export function filled(text: string, answers: ReadonlyMap<string, AnswerValue>): string {
  return text.replace(/\$\{([a-z0-9-]+)\}/g, (_, name: string) => [answers.get(name) ?? ''].flat().join(','));
}

export const ADDRESS_NAMES = ['metastore-host', 'metastore-port'] as const;

/**
 * The host and port at which clients look for the MetaStore. An instruction tells the operator to start a new
 * one there.
 */
export function addressIn({ metaStore }: Assessment): ReadonlyMap<string, AnswerValue> {
  const endpoint = metaStore.members[0]?.endpoint ?? '';
  const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
  // A directory or a socket has no host and no port.
  const host = url?.hostname.replace(/^\[|\]$/g, '') || 'HOST';
  const port = url?.port || { 'http:': '80', 'https:': '443' }[url?.protocol ?? ''] || 'PORT';
  return new Map([
    ['metastore-host', host],
    ['metastore-port', port],
  ]);
}

/** The ids of the steps whose answers appear as placeholders in a text. */
export function placeholdersIn(text: string): string[] {
  return [...text.matchAll(/\$\{([a-z0-9-]+)\}/g)].map(([, name = '']) => name);
}

function filledAll(texts: readonly string[], answers: ReadonlyMap<string, AnswerValue>): string[] {
  return texts.flatMap((text) => splitList(filled(text, answers)));
}

/** Servers of the first two releases cannot probe their peers. That must not stop a playbook. */
function countsAsWritable(log: Assessment['logs'][number], { cluster, findings }: Assessment): boolean {
  if (log.writable) return true;
  const isTooOld = findings.some(({ code, severity }) => code === 'LOG_NOT_EXAMINED' && severity === 'info');
  return cluster.engine === 'native' && log.taking === NOT_EXAMINED && isTooOld;
}
