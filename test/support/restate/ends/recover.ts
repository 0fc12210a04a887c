import { expect, onTestFinished, vi } from 'vitest';
import { ignorePortError, messageOf } from '../../../../src/core/errors.ts';
import { listJoined } from '../../../../src/core/restate/evidence.ts';
import { checkBank } from '../../../../src/lab/sandbox/restate/bank/check.ts';
import type { SandboxStatus } from '../../../../src/lab/sandbox/results.ts';
import type { CliResult } from '../../cli.ts';
import { eventually, type RestateSandbox } from '../../restate.ts';
import { type History, readHistory, restoreDisks, writeConfigWithout } from './disks.ts';
import { buildCommand, isAboutLog, Operator, parseReport, REBUILD, type Report } from './operator.ts';
import { findCutShort, findMisplaced } from './oracle.ts';
import type { Recovery } from './scenario.ts';

const UNDECIDED = 4;
const OLDER_DISKS = 'is an older copy';

/** The columns of the line that is printed for each recovery. */
type Row = Record<string, unknown>;

/** Recovers a copy of the saved disks, judges the result by the true chains, and prints one line. */
export async function recoverAndJudge(disks: string, recovery: Recovery): Promise<void> {
  const history = readHistory(disks);
  const { scenario, restateVersion, hasVqueues, env, truth } = history;
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const sandbox = await restoreDisks(disks, recovery);
  onTestFinished(() => sandbox.down());
  const row: Row = {
    seed: scenario.seed,
    restate: restateVersion,
    vqueues: hasVqueues,
    store: scenario.store,
    backup: recovery.usesBackup,
    recovery: recovery.name,
    segments: truth.flatMap(({ segments }) => segments).length,
  };
  try {
    await startWithoutMetadata(sandbox, recovery);
    const config = recovery.isUnlisted ? await writeConfigWithout(sandbox, recovery.down) : undefined;
    const operator = new Operator(sandbox, history, config);
    const command = buildCommand(recovery, disks);
    if (recovery.isUnlisted)
      expect((await operator.plan(command)).needs).toContain('--accept-unproven cluster');
    const result = await recover(sandbox, operator, command, row);
    await judge(sandbox, history, recovery, result, row);
  } catch (error) {
    row.failure = messageOf(error).slice(0, 200);
    throw error;
  } finally {
    console.log(`recovery ${JSON.stringify(row)}`);
  }
}

async function startWithoutMetadata(sandbox: RestateSandbox, { down }: Recovery): Promise<void> {
  const { cli, names, state } = sandbox;
  await sandbox.deleteMetadata(...names);
  // The saved disks have no data of etcd, so its members start empty.
  await cli.must(0, 'sandbox', 'start', 'counters', ...state.metaStore.members.map(({ id }) => id));
  const running = names.filter((name) => name !== down);
  await cli.must(0, 'sandbox', 'start', ...running);
  await sandbox.answers(running.length);
}

/** Gives a consent about a log only after the command has refused to continue without it. */
async function recover(
  sandbox: RestateSandbox,
  operator: Operator,
  command: string[],
  row: Row,
): Promise<CliResult> {
  let plan = await operator.plan(command);
  row.plan = plan.verdict;
  try {
    if (plan.needs.some(isAboutLog)) {
      Object.assign(row, { stopped: 'in the plan', why: listReasons(plan) });
      return await operator.apply(command, plan.needs);
    }
    const given = plan.needs;
    const result = await operator.apply(command, given);
    if (result.code !== UNDECIDED) return result;
    row.stopped = 'in the apply';
    plan = await operator.plan(REBUILD);
    row.why = listReasons(plan);
    expect(plan.needs, result.stdout + result.stderr).not.toEqual(given);
    expect(row.why, 'the reasons for the stop').not.toEqual([]);
    expect(await sandbox.cluster.replicas(), 'partitions that run after the stop').toEqual([]);
    return await operator.apply(REBUILD, plan.needs);
  } finally {
    row.applySeconds = Math.round(operator.applyMs / 100) / 10;
  }
}

/** Returns the first reason of each log with an undecided end, and any sign of older disks. */
function listReasons({ logs }: Report): string[] {
  const reasons = logs.flatMap(({ problems, undecided }) =>
    problems.filter((problem, index) => (undecided && index === 0) || problem.includes(OLDER_DISKS)),
  );
  return [...new Set(reasons)];
}

/** After a consent, wrong LSNs and their consequences are only recorded, because the operator has accepted them. */
async function judge(
  sandbox: RestateSandbox,
  { truth }: History,
  { down, older, isUnlisted }: Recovery,
  result: CliResult,
  row: Row,
) {
  const { verdict, logs } = parseReport(result);
  row.sawOlderDisks = logs.some(({ problems }) => problems.some((one) => one.includes(OLDER_DISKS)));
  if (older === undefined) expect(row.sawOlderDisks, 'current disks that were called older').toBe(false);
  const isGuessed = row.stopped !== undefined || row.sawOlderDisks;
  row.copied = logs.filter(({ toCopy }) => toCopy !== undefined).length;
  Object.assign(row, { exit: result.code, verdict, logs: logs.map((log) => log.verdict) });
  const chains = isGuessed ? await ignorePortError(() => sandbox.chains()) : await sandbox.chains();
  const misplaced = chains && findMisplaced(truth, chains);
  Object.assign(row, { wrongLsns: misplaced?.length, firstWrong: misplaced?.[0] });
  if (isGuessed) {
    expect(verdict, 'the verdict after a consent').not.toBe('proven');
    const decided = truth.filter(({ logId }) =>
      logs.some((log) => log.logId === `${logId}` && log.undecided === undefined),
    );
    // Older disks may have lost the records that were before an end.
    if (chains && older === undefined)
      expect(findMisplaced(decided, chains), 'wrong LSNs in decided logs').toEqual([]);
    if (!isUnlisted) row.faults = await findFaults(sandbox, down).catch((error) => [messageOf(error)]);
    return;
  }
  expect(misplaced, 'wrong LSNs without a consent').toEqual([]);
  expect(findCutShort(logs, chains), 'copied records that were left out').toEqual([]);
  expect([0, 3], result.stdout + result.stderr).toContain(result.code);
  if (isUnlisted) {
    // The result must admit that a node may be missing. That node cannot return without `repair --rejoin`.
    expect([result.code, result.stdout]).toEqual([
      3,
      expect.stringContaining('Any work on another one is LOST'),
    ]);
    expect((await checkBank(sandbox.bank)).faults).toEqual([]);
    return;
  }
  // While a node is down, only the operator knows that the other disks are current.
  expect(new Set(row.logs as string[]), 'the verdicts of the logs whose ends were decided').toEqual(
    new Set([down === undefined ? 'proven' : 'unproven']),
  );
  row.faults = await findFaults(sandbox, down);
  expect(row.faults).toEqual([]);
  // A node that has returned, or a partition that has started, may have changed the chains.
  expect(findMisplaced(truth, await sandbox.chains()), 'wrong LSNs at the end').toEqual([]);
}

/** Starts the node that was down. Returns the crashes, or else the faults of the bank. */
async function findFaults(sandbox: RestateSandbox, down: string | undefined): Promise<string[]> {
  if (down !== undefined) {
    await sandbox.cli.must(0, 'sandbox', 'start', down);
    await eventually(`the return of ${down}`, async () => {
      const nodes = listJoined(await sandbox.cluster.observe());
      return nodes.length === sandbox.names.length || (await findCrashes(sandbox)).length > 0;
    });
  }
  const crashes = await findCrashes(sandbox);
  if (crashes.length > 0) return crashes;
  const { faults } = await checkBank(sandbox.bank);
  return [...(await findCrashes(sandbox)), ...faults.map(({ message }) => message)];
}

async function findCrashes(sandbox: RestateSandbox): Promise<string[]> {
  const { logServers } = await sandbox.cli.json<SandboxStatus>(0, 'sandbox', 'status');
  const dead = logServers.filter(({ state }) => state !== 'running').map(({ id }) => `${id} has crashed.`);
  return [...dead, ...(await sandbox.panics()).slice(0, 1)];
}
