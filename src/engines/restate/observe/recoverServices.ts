import { isDeepStrictEqual } from 'node:util';
import { attempt, causeOf, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import {
  findAppliedVersion,
  type IgnoredRegister,
  needsConsent,
  type RecoveredRegister,
  SERVICE_KEYS,
  type ServiceKey,
} from '../../../core/restate/application/recoveredServices.ts';
import { listAnswered, type ReplicaStatus } from '../../../core/restate/evidence.ts';
import type { SetEvidence } from '../../../core/restate/rebuild/setEvidence.ts';
import { findWithheld } from '../../../core/restate/rebuild/withheldDeployments.ts';
import { FIRST_GUESS, guessedVersion, versionAbove } from '../../../core/restate/sets.ts';
import { RULES, SCHEMA, WITHHELD_SCHEMA } from '../../../core/restate/values.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { listToPause } from '../format/eventSources.ts';
import type { Fields } from '../format/flexbuffers.ts';
import { listWithoutJsonSchemas } from '../format/jsonSchemas.ts';
import {
  findNewestEntry,
  listEntryNames,
  listServicesBeyond,
  mergeRuleBooks,
  mergeSchemas,
} from '../format/mergeServices.ts';
import { decodeSchema, emptySchema, SERVICE_CODECS } from '../format/schemaRegister.ts';
import { withPaused } from '../format/subscriptions.ts';
import { RETRYING } from '../registers/patch.ts';
import { type AppliedCopy, AppliedSearch, type SearchScope } from './appliedServices.ts';
import { completeJsonSchemas } from './backedUpSchemas.ts';
import { mayHaveCaughtUp } from './ignoredServices.ts';
import { listPinnedToLostDeployments } from './invocations.ts';
import { readUnrelated } from './otherOwner.ts';

export interface ServicesRequest {
  /** The partitions that answer calls, or that this machine could not call. */
  readonly serving: readonly number[];
  readonly dataDirs: readonly string[];
  /**
   * The deployments come from a backup. They are raised even if they are current, because an unreachable node
   * may cache a later version.
   */
  readonly isFromBackup: boolean;
  /** The store's deployments may have begun again at version 1. */
  readonly mayHaveRestarted: boolean;
  /** The registers whose copy in the partitions the operator gives up if no source has it. */
  readonly mayDiscard: readonly ServiceKey[];
  /** The recovery gives up records, so no recovered Kafka subscription may start. */
  readonly isRewound?: boolean;
  /** Takes the place of the store's withheld deployments, for a plan that has not written its own yet. */
  readonly withheld?: RegisterValue | undefined;
}

export interface ServiceChange {
  readonly result: RecoveredRegister;
  /** The version in the store on which the change is based, or 0 if the store lacks the register. */
  readonly before: number;
  /** Absent if the register stays as it is. */
  readonly value?: RegisterValue;
}

const QUERYING = { forMs: 20_000, everyMs: 250 };

/**
 * Compares the deployments and rules in the store with those of the partitions, and returns the values that the
 * store must receive. Changes nothing.
 */
export async function planServices(
  context: RestateContext,
  request: ServicesRequest,
): Promise<ServiceChange[]> {
  const { cluster, clock } = context;
  // Only a leader is known to have applied its whole log.
  const hasLeaders = (replicas: readonly ReplicaStatus[] = []) =>
    request.serving.every((id) => replicas.some(({ partitionId, leads }) => leads && partitionId === id));
  const replicas = (await pollUntil(clock, QUERYING, () => cluster.replicas(), hasLeaders)) ?? [];
  if (request.serving.length === 0 || !hasLeaders(replicas))
    return SERVICE_KEYS.map((key) => unchecked(key, 'the partitions did not report their versions'));
  const { set } = decodeSet(
    'store',
    'the store',
    await retry(clock, RETRYING, () => cluster.registers.readAll()),
  );
  const logServers = listAnswered(await cluster.observe()).flatMap(({ address, ident }) =>
    ident.node !== undefined && ident.roles.includes('log-server') ? address : [],
  );
  const input = { ...request, set, logServers };
  return await Promise.all(
    SERVICE_KEYS.map(async (key) => {
      const appliedVersion = findAppliedVersion(replicas, key);
      const change = await attempt(() => planRegister(context, input, key, appliedVersion));
      if (isPortError(change)) return unchecked(key, causeOf(change));
      return appliedVersion === 0 ? change : { ...change, result: { ...change.result, appliedVersion } };
    }),
  );
}

/** Returns the ignored registers of a running cluster whose earlier version in the partitions no source has. */
export async function findOnlyCopies(
  context: RestateContext,
  ignored: readonly IgnoredRegister[],
  { replicas = [], sets }: SetEvidence,
  dataDirs: readonly string[],
): Promise<RecoveredRegister[]> {
  if (ignored.length === 0) return [];
  const changes = await planServices(context, {
    serving: replicas.flatMap(({ partitionId, leads }) => (leads ? partitionId : [])),
    dataDirs,
    isFromBackup: false,
    mayHaveRestarted: ignored.some(({ key }) => key === SCHEMA),
    mayDiscard: [],
    withheld: findWithheld(sets)?.value,
  });
  return changes.flatMap(({ result }) => (needsConsent(result) ? result : []));
}

function unchecked(key: ServiceKey, detail: string): ServiceChange {
  return { before: 0, result: { key, outcome: 'unchecked', detail } };
}

async function planRegister(
  context: RestateContext,
  input: ServicesRequest & SearchScope,
  key: ServiceKey,
  applied: number,
): Promise<ServiceChange> {
  const { cluster, clock, backups } = context;
  const { decode, encode } = SERVICE_CODECS[key];
  const inStore = input.set.registers.get(key);
  const before = inStore?.version ?? 0;
  const withheld = key === SCHEMA ? (input.withheld ?? input.set.registers.get(WITHHELD_SCHEMA)) : undefined;
  const { register, rival } = weighWithheld(inStore, withheld);
  const known = register?.version ?? 0;
  const empty = key === SCHEMA ? emptySchema(0) : {};
  const stored = register === undefined ? empty : decode(register.bytes);
  const version = versionAbove(
    Math.max(known, applied, rival?.version ?? 0),
    guessedVersion(Math.floor(clock.now() / 1_000)),
  );
  const change = (contents: Fields, result: Omit<RecoveredRegister, 'key'>): ServiceChange => {
    const encoded = encode({ ...contents, version: BigInt(version) });
    const paused = key === SCHEMA ? listToPause(encoded, input.set, input.isRewound === true) : [];
    const value = { version, bytes: paused.length === 0 ? encoded : withPaused(encoded, paused) };
    const withoutJsonSchemas = key === SCHEMA ? listWithoutJsonSchemas(value) : [];
    return {
      before,
      value,
      result: {
        key,
        ...result,
        ...(withoutJsonSchemas.length > 0 && { withoutJsonSchemas }),
        ...(paused.length > 0 && { pausedSubscriptions: paused.map(({ id }) => id) }),
      },
    };
  };

  const mayHaveRestarted = withheld === undefined ? input.mayHaveRestarted : rival !== undefined;
  const mayDiffer = key === SCHEMA && mayHaveRestarted && mayHaveCaughtUp(known, applied);
  if (known >= applied && !mayDiffer && rival === undefined) {
    const isFromBackup = withheld !== undefined || (key === SCHEMA && input.isFromBackup);
    if (isFromBackup && stored !== undefined) return change(stored, { outcome: 'current' });
    // Withheld deployments in an unknown encoding cannot be raised, so they keep their version.
    return { before, ...(withheld && register && { value: register }), result: { key, outcome: 'current' } };
  }
  if (stored === undefined) return unchecked(key, 'the register is in an unknown encoding');

  const search = new AppliedSearch(context, input, key, applied);
  const copy = await findCopy(search, { applied, stored, rival });
  if (copy === undefined) {
    // A higher version makes the partitions discard theirs, so none is written while a source is unreadable.
    if (search.failures.size > 0) return unchecked(key, [...search.failures].join('; '));
    const [unusable] = search.unusable;
    const detail = `no log and no readable partition store has version ${applied}${unusable ? ` (${unusable})` : ''}`;
    // The copy is still on the nodes' disks, from which the operator can supply it.
    if (!input.mayDiscard.includes(key))
      return { before, result: { key, outcome: 'unchecked', detail, isOnlyCopy: true } };
    return change(key === RULES ? mergeRuleBooks(stored, {}, version) : stored, { outcome: 'lost', detail });
  }
  const mayBeForeign = key === SCHEMA && !rival && (withheld ?? listEntryNames(stored).length === 0);
  const unrelated =
    mayBeForeign &&
    (await readUnrelated(cluster, { ...input, current: copy.value, own: withheld ?? register }));
  if (unrelated && !input.mayDiscard.includes(key))
    return { before, result: { key, outcome: 'unchecked', unrelated } };
  const owner = { backups, fingerprint: input.set.nodes?.fingerprint ?? 0n };
  const found = decode(
    (key === SCHEMA ? await completeJsonSchemas(owner, copy.value, withheld ?? register) : copy.value).bytes,
  );
  if (found === undefined) return unchecked(key, `the register in ${copy.from} is in an unknown encoding`);
  const merge = (retained: ReadonlySet<string>, result: Omit<RecoveredRegister, 'key'>): ServiceChange => {
    const merged = mergeSchemas(stored, found, retained);
    const included = new Set(listEntryNames(merged));
    return change(merged, {
      ...result,
      leftOut: listEntryNames(found).filter((name) => !included.has(name)),
    });
  };

  if (copy.isUnconfirmed) {
    const detail = 'later registrations have replaced that copy';
    const onlyInBackup = listServicesBeyond(found, stored);
    const doubt = { detail, ...(onlyInBackup.length > 0 && { onlyInBackup }) };
    if (onlyInBackup.length > 0 && !input.mayDiscard.includes(key))
      return { before, result: { key, outcome: 'unchecked', ...doubt } };
    return merge(new Set(listEntryNames(found)), { outcome: 'lost', ...doubt });
  }

  // An entry that is newer than all of the partitions' entries was either added to the outdated register, or
  // removed before the partitions logged theirs. Only the time of that record distinguishes the two.
  const changedAt = findNewestEntry(stored);
  const isEarlier =
    changedAt <= findNewestEntry(found) ||
    changedAt <= (copy.loggedAt ?? (await search.inLogs())?.loggedAt ?? 0);
  if (isEarlier && !mayDiffer) return change(found, { outcome: 'recovered', detail: copy.from });
  if (key === RULES)
    return change(mergeRuleBooks(stored, found, version), { outcome: 'merged', detail: copy.from });
  const pinned = await retry(clock, QUERYING, () => listPinnedToLostDeployments(cluster));
  // The operator could not see the withheld deployments, and so has not retired any of them.
  const retained = rival ? listEntryNames(found) : pinned.map(({ deployment }) => deployment);
  return merge(new Set(retained), { outcome: 'merged', detail: copy.from });
}

/**
 * Withheld deployments normally take the place of the store's `register`. They are its `rival` instead if something
 * was registered while they were withheld, and they are obsolete once a recovery has raised the register above them.
 */
function weighWithheld(
  inStore: RegisterValue | undefined,
  withheld: RegisterValue | undefined,
): { readonly register: RegisterValue | undefined; readonly rival?: RegisterValue } {
  if (inStore === undefined || withheld === undefined) return { register: inStore ?? withheld };
  if (inStore.version > withheld.version && inStore.version >= FIRST_GUESS) return { register: inStore };
  const changedAt = ({ bytes }: RegisterValue): number => findNewestEntry(decodeSchema(bytes) ?? {});
  const isEarlier = inStore.version <= withheld.version && changedAt(inStore) <= changedAt(withheld);
  return isEarlier ? { register: withheld } : { register: inStore, rival: withheld };
}

interface Versions {
  readonly applied: number;
  readonly stored: Fields;
  readonly rival: RegisterValue | undefined;
}

interface EarlierCopy extends AppliedCopy {
  /** Set for the deployments of a backup if the partitions have overwritten the copy that could have confirmed them. */
  readonly isUnconfirmed?: true;
}

/** Finds the value with which the store's register must be compared. */
async function findCopy(
  search: AppliedSearch,
  { applied, stored, rival }: Versions,
): Promise<EarlierCopy | undefined> {
  const backedUp = rival && { value: rival, from: 'the backup' };
  if (rival !== undefined && rival.version >= applied) return backedUp;
  const copy = (await search.inFiles()) ?? (await search.inLogs());
  if (copy === undefined || backedUp === undefined) return copy;
  // A new registration may have overtaken the partitions' version, and then only the backup has the earlier entries.
  const listNames = ({ bytes }: RegisterValue): string[] => listEntryNames(decodeSchema(bytes) ?? {});
  const [inCopy, inBackup, inStore] = [
    listNames(copy.value),
    listNames(backedUp.value),
    listEntryNames(stored),
  ];
  const isOvertaken =
    isDeepStrictEqual(inCopy, inStore) ||
    inCopy.some((name) => inStore.includes(name) && !inBackup.includes(name));
  return isOvertaken ? { ...backedUp, isUnconfirmed: true } : copy;
}
