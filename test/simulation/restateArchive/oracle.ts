import { isDeepStrictEqual } from 'node:util';
import { DrError, ignorePortError } from '../../../src/core/errors.ts';
import type { Selection } from '../../../src/core/restate/objects/selection.ts';
import { RULES, SCHEMA } from '../../../src/core/restate/values.ts';
import { requireBackups } from '../../../src/engines/restate/connection.ts';
import { decodeValue, formatJson } from '../../../src/engines/restate/format/flexbuffers.ts';
import { selectTime } from '../../../src/engines/restate/moments/select.ts';
import { openSource, readRecords } from '../../../src/engines/restate/moments/source.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import type { Base } from '../../../src/repository/restate/bases/format.ts';
import { RecordArchive } from '../../../src/repository/restate/records/recordArchive.ts';
import { readAll } from '../../support/restateRecords.ts';
import { assumesBaseInForce, assumesNoRollback, statesDistance } from './assumptions.ts';
import { encodeRulesRegister, encodeSchemaRegister } from './formats.ts';
import { type Line, last, listCommands, listRunning, type TrueRecord } from './truth.ts';
import { Violation, type World } from './world.ts';

export interface Request {
  /** `Infinity` stands for `latest`. */
  readonly at: number;
  readonly nearestProven?: boolean;
  /** The repository as the restoring machine sees it, if its keys are stale. */
  readonly view?: Repository;
}

/** The state that a restore has produced. */
export interface Restored {
  readonly selection: Selection;
  readonly line: Line;
  /** For each log, the records whose effects the restored partition has. */
  readonly logs: readonly (readonly TrueRecord[])[];
  readonly schemaVersion: number;
  readonly rulesVersion: number;
}

/** Plans and loads a restore on a machine with a random clock, and compares it with the true history. */
export async function checkRestore(world: World, request: Request): Promise<Restored | DrError> {
  const { connection } = world.spawn(world.drawClockError(), false, request.view);
  const asked = `--to ${world.format(request.at)}${request.nearestProven ? ' --nearest-proven' : ''}`;
  let selection: Selection;
  try {
    ({ selection } = await selectTime(connection, request.at, {
      nearestProven: request.nearestProven === true,
    }));
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_NOT_RESTORABLE') return error;
    throw error;
  }
  const { source, old } = await openSource(requireBackups(connection).backups, selection.source);
  const restoredIds: number[][] = [];
  const fail = (rule: string, message: string): never => {
    const from = `base ${world.format(source.base.at)}, history ${selection.source.history}`;
    throw new Violation(rule, `restore ${asked} gave ${world.format(selection.at)} (${from}): ${message}`);
  };
  for (const [logId, log] of source.base.logs.entries()) {
    const digests = log.snapshot?.files[0]?.chunks ?? [];
    const chunks = await Promise.all(digests.map((digest) => source.bases.readChunk(digest)));
    const ids: number[] = chunks.length > 0 ? JSON.parse(Buffer.concat(chunks).toString()) : [];
    for await (const records of readRecords(source, log, selection.logs[logId]?.end ?? 0n))
      ids.push(...records.map(({ keys }) => Number(Buffer.from(keys).toString())));
    restoredIds.push(ids);
  }
  const own = world.truth.lines.filter(
    ({ fingerprint }) => `${fingerprint}` === selection.source.fingerprint,
  );
  const takenIn = world.baseLines.get(source.bases.refOf(source.base).key) ?? last(own);
  // A snapshot of an earlier line is excused only if the plan says so, and if the base's writer could not
  // compare it with the log: its last record was trimmed, or the base has the first format, whose writer
  // compared no snapshot. Everything else is checked as if an excused snapshot had the right records.
  const checkedIds = source.base.logs.map(({ snapshot, end }, logId) => {
    const all = restoredIds[logId] ?? [];
    const ids = all.slice(0, Number(snapshot?.lsn ?? 0n));
    const isStated =
      !matches(takenIn, logId, ids) &&
      own.slice(0, own.indexOf(takenIn)).some((earlier) => matches(earlier, logId, ids)) &&
      (source.base.begunAt === undefined || ids.length < (takenIn.logs[logId]?.first ?? 0)) &&
      assumesNoRollback(selection, logId);
    if (!isStated) return all;
    world.count('excused: stale snapshot');
    const replayed = all.slice(ids.length);
    // The snapshot may be ahead of its log, and then also covers LSNs that were not yet used at this moment.
    const right = (takenIn.logs[logId]?.records.slice(0, ids.length) ?? []).filter(
      ({ stamp }, index) => replayed.length > 0 || index + 1 < end || stamp <= selection.at,
    );
    return [...right.map(({ id }) => id), ...replayed];
  });
  // Lines share their beginnings, so the restore is right if it is right for any line that ran at its moment.
  const lines = own.filter((line) => checkedIds.every((ids, logId) => matches(line, logId, ids)));
  const line = lines.findLast(({ since }) => since <= selection.at + slack(world)) ?? lines[0];
  if (line === undefined) return fail('state', 'the cluster never had these records together');
  const [schema, rules] = [old.registers.get(SCHEMA), old.registers.get(RULES)];
  const restored = {
    selection,
    line,
    logs: line.logs.map(({ records }, logId) => records.slice(0, checkedIds[logId]?.length)),
    schemaVersion: schema?.version ?? 0,
    rulesVersion: rules?.version ?? 0,
  };
  for (const [rule, problem] of [
    ['moment', await findWrongMoment(world, request, restored)],
    ['proof', selection.proof === undefined ? undefined : findInconsistency(restored.logs)],
    ['deployments', findWrongDeployments(world, request, restored, source.base, schema?.bytes)],
    ['plan', findWrongListing(restored)],
    ['rules', findWrongRules(world, request, restored, source.base, rules?.bytes)],
  ] as const)
    if (problem !== undefined) fail(rule, problem);
  return restored;
}

/** Whether a log of this line begins with these records. */
function matches({ logs }: Line, logId: number, ids: readonly number[]): boolean {
  return ids.every((id, index) => logs[logId]?.records[index]?.id === id);
}

/** A version that is too late is excused only if a base of the first format has it, and the plan says so. */
function isExcused(world: World, selection: Selection, base: Base, key: string, version: number): boolean {
  const isStated =
    base.begunAt === undefined && base.registers[key]?.version === version && assumesBaseInForce(selection);
  if (isStated) world.count('excused: later registers');
  return isStated;
}

/** How far a time by the nodes' clocks may be from the true time. */
export function slack({ truth }: World): number {
  return Math.max(...truth.nodeSkews.map(Math.abs));
}

async function findWrongMoment(
  world: World,
  request: Request,
  { selection, line, logs }: Restored,
): Promise<string | undefined> {
  const { at } = selection;
  if (request.at !== Infinity && (request.nearestProven ? at > request.at : at !== request.at))
    return 'the plan names another moment';
  if (request.at !== Infinity && at < request.at && !statesDistance(selection, request.at))
    return 'the plan does not say that its moment is earlier';
  const running = world.truth.lines.findLast(({ since }) => since <= at - slack(world));
  if (at > world.time.now + slack(world)) return 'that moment is in the future';
  for (const [logId, { records }] of line.logs.entries()) {
    const count = logs[logId]?.length ?? 0;
    const [included, leftOut] = [records[count - 1], records[count]];
    if (included !== undefined && included.at > request.at + slack(world))
      return `log ${logId} includes a record of ${world.format(included.at)}`;
    if (
      leftOut !== undefined &&
      leftOut.at < at - slack(world) &&
      !(await leftNoTrace(world, line, logId, leftOut))
    )
      return `log ${logId} lacks a record of ${world.format(leftOut.at)}`;
  }
  if (running !== undefined && running.since > line.since && running.fingerprint === line.fingerprint)
    return 'the volumes had been rolled back by then';
  return undefined;
}

/** Whether a rollback lost the record before it was archived. No backup can know of it. */
async function leftNoTrace(world: World, line: Line, logId: number, record: TrueRecord): Promise<boolean> {
  const lines = world.truth.lines.filter(({ fingerprint }) => fingerprint === line.fingerprint);
  if (last(lines).logs[logId]?.records.includes(record)) return false;
  const archive = new RecordArchive(world.repository, line.fingerprint);
  const from = BigInt((line.logs[logId]?.records.indexOf(record) ?? 0) + 1);
  for (const number of await archive.listNumbers()) {
    const read = async () => await readAll(await archive.open(number), logId, { from, to: from + 1n });
    const [stored] = (await ignorePortError(read, 'corrupt')) ?? [];
    if (stored !== undefined && Buffer.from(stored.keys).toString() === String(record.id)) return false;
  }
  return true;
}

function findInconsistency(logs: Restored['logs']): string | undefined {
  const received = logs.flatMap((records) => listCommands(records, 'receive'));
  for (const [logId, records] of logs.entries()) {
    const own = received.filter(({ from }) => from === logId).map(({ number }) => number);
    const unsent = own.find((number) => number >= listCommands(records, 'send').length);
    if (unsent !== undefined) return `message ${unsent} of partition ${logId} is received but was not sent`;
    const lost = listCommands(records, 'drop').find(({ number }) => !own.includes(number));
    if (lost !== undefined) return `message ${lost.number} of partition ${logId} is lost`;
  }
  return undefined;
}

function toText(bytes: Uint8Array | undefined): string {
  const decoded = bytes && decodeValue(bytes);
  return decoded?.ok ? formatJson(decoded.value) : 'nothing';
}

/**
 * The version must be at least the one that a partition had applied, and must have been registered by the
 * wanted moment.
 */
function findWrongDeployments(
  world: World,
  request: Request,
  { selection, line, logs, schemaVersion }: Restored,
  base: Base,
  bytes: Uint8Array | undefined,
): string | undefined {
  const schema = line.schemas.find(({ version }) => version === schemaVersion);
  if (schema === undefined || toText(bytes) !== toText(encodeSchemaRegister(schema).bytes))
    return `the cluster never had this version ${schemaVersion}`;
  if (schema.at > request.at + slack(world) && !isExcused(world, selection, base, SCHEMA, schemaVersion))
    return `version ${schemaVersion} is of ${world.format(schema.at)}`;
  const applied = listCommands(logs.flat(), 'schema').find((one) => one.schema.version > schemaVersion);
  if (applied !== undefined) return `a partition had version ${applied.schema.version}, not ${schemaVersion}`;
  const known = line.schemas.flatMap(({ version, deployments }) =>
    version <= schemaVersion ? deployments : [],
  );
  const orphan = listRunning(logs.flat()).find(({ deployment }) => !known.includes(deployment));
  return orphan && `an invocation is pinned to ${orphan.deployment}, which is missing`;
}

function findWrongListing({ selection, line, schemaVersion, rulesVersion }: Restored): string | undefined {
  const ids = line.schemas.find(({ version }) => version === schemaVersion)?.deployments ?? [];
  const expected = {
    deployments: ids
      .toSorted()
      .map((id) => ({ id, address: `http://${id}/`, serves: id === ids.at(-1) ? ['shop'] : [] })),
    rules: rulesVersion === 0 ? [] : [`scope${rulesVersion}/*`],
  };
  const { removed = [], ...listed } = selection.services ?? {};
  const isRight = isDeepStrictEqual(listed, expected) && !removed.some((id) => ids.includes(id));
  return isRight ? undefined : `it lists ${JSON.stringify(selection.services)}`;
}

function findWrongRules(
  world: World,
  request: Request,
  { selection, line, logs, rulesVersion }: Restored,
  base: Base,
  bytes: Uint8Array | undefined,
): string | undefined {
  const applied = listCommands(logs.flat(), 'rules').find(({ version }) => version > rulesVersion);
  if (applied !== undefined) return `a partition had version ${applied.version}, not ${rulesVersion}`;
  if (bytes === undefined) return undefined;
  const rules = line.rules.find(({ version }) => version === rulesVersion);
  if (rules === undefined || !Buffer.from(bytes).equals(encodeRulesRegister(rulesVersion).bytes))
    return `the cluster never had this version ${rulesVersion}`;
  return rules.at > request.at + slack(world) && !isExcused(world, selection, base, RULES, rulesVersion)
    ? `version ${rulesVersion} is of ${world.format(rules.at)}`
    : undefined;
}
