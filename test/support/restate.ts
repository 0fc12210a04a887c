import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, TestRunner } from 'vitest';
import { parse } from 'yaml';
import { isPortError } from '../../src/core/errors.ts';
import { applicationResultSchema } from '../../src/core/restate/application/application.ts';
import { type Chains, NODES, type Segment } from '../../src/core/restate/values.ts';
import { RestateClient } from '../../src/engines/restate/client/client.ts';
import { decodeNodes } from '../../src/engines/restate/format/decode.ts';
import { METADATA_DIRECTORY } from '../../src/engines/restate/nodes/dataLayout.ts';
import { GrpcRestateCluster } from '../../src/engines/restate/restateCluster.ts';
import { type CheckResult, checkBank } from '../../src/lab/sandbox/restate/bank/check.ts';
import { Bank } from '../../src/lab/sandbox/restate/bank/client.ts';
import { startJobs, upgradeWithJobsInFlight } from '../../src/lab/sandbox/restate/bank/jobs.ts';
import type { Allowance } from '../../src/lab/sandbox/restate/bank/judge.ts';
import type { Ledger } from '../../src/lab/sandbox/restate/bank/ledger.ts';
import { CallLoad } from '../../src/lab/sandbox/restate/load.ts';
import { awaitApplied, readChains, settle } from '../../src/lab/sandbox/restate/settle.ts';
import type { SandboxState } from '../../src/lab/sandbox/results.ts';
import { EtcdRegisterStore } from '../../src/log/metastore/etcd/etcdRegisterStore.ts';
import { CliSandbox } from './cli.ts';
import { realClock } from './realClock.ts';
import { finishJobs } from './restate/jobs.ts';

interface Written {
  readonly addresses: readonly string[];
  readonly metaStore: { readonly kind: string; readonly endpoints?: readonly string[] };
}

/**
 * A Restate cluster of real nodes that runs the bank. It has three partitions unless `--logs` is given, and
 * two deployments, with jobs in flight that are pinned to the older one. A test calls `startJobs` before its
 * disaster and `check` after the recovery.
 */
export class RestateSandbox {
  readonly cli: CliSandbox;
  readonly cluster: GrpcRestateCluster;
  readonly bank: Bank;
  state: SandboxState;
  readonly #loads: { stop: AbortController; ended: Promise<void> }[] = [];

  private constructor(cli: CliSandbox, cluster: GrpcRestateCluster, state: SandboxState, ledger?: Ledger) {
    this.cli = cli;
    this.cluster = cluster;
    this.state = state;
    this.bank = new Bank({ state: () => this.state, clock: realClock }, ledger);
  }

  static async up(metaStore: 'builtin' | 'etcd', ...flags: string[]): Promise<RestateSandbox> {
    const logs = flags.includes('--logs') ? [] : ['--logs', '3'];
    const cli = await CliSandbox.up('--driver', 'restate', '--metastore', metaStore, ...logs, ...flags);
    const sandbox = await RestateSandbox.open(cli);
    try {
      await sandbox.bank.openAccounts();
      await upgradeWithJobsInFlight(sandbox.bank);
    } catch (error) {
      await sandbox.down();
      throw error;
    }
    return sandbox;
  }

  /** Opens an existing sandbox, and starts no process. The bank continues the ledger if one is given. */
  static async open(cli: CliSandbox, ledger?: Ledger): Promise<RestateSandbox> {
    const { addresses, metaStore: store } = parse(await cli.text('vlog-dr.yaml')) as Written;
    const state = JSON.parse(await cli.text('sandbox.json')) as SandboxState;
    const requestTimeoutMs = 5_000;
    const registers =
      store.kind === 'etcd'
        ? new EtcdRegisterStore({ endpoints: store.endpoints ?? [], requestTimeoutMs })
        : undefined;
    const options = { addresses, requestTimeoutMs, ...(registers === undefined ? {} : { registers }) };
    return new RestateSandbox(cli, new GrpcRestateCluster(options), state, ledger);
  }

  get logIds(): number[] {
    return this.state.logs.map(Number);
  }

  /** The flag once for each log, for example `--accept-unproven 0 --accept-unproven 1 …`. */
  forEachLog(flag: string): string[] {
    return this.state.logs.flatMap((log) => [flag, log]);
  }

  get names(): string[] {
    return this.state.logServers.map(({ id }) => id);
  }

  /** Replaces a permanently lost machine with an empty one that has a new name. */
  async replace(lost: string): Promise<void> {
    const last = Math.max(...this.names.map((name) => Number(name.slice(1))));
    await this.cli.must(0, 'sandbox', 'replace', lost, `n${last + 1}`);
    this.state = JSON.parse(await this.cli.text('sandbox.json')) as SandboxState;
  }

  address(node: string): string {
    const found = this.state.logServers.find(({ id }) => id === node);
    return `http://127.0.0.1:${found?.port}`;
  }

  /** Makes payments until it is stopped. */
  startLoad({ isPaced = true } = {}): CallLoad {
    const stop = new AbortController();
    const load = new CallLoad({ call: () => this.bank.pay(), isPaced, clock: realClock });
    this.#loads.push({ stop, ended: load.run(stop.signal) });
    return load;
  }

  async stopLoad(): Promise<void> {
    for (const { stop, ended } of this.#loads.splice(0)) {
      stop.abort();
      await ended;
    }
  }

  /** Waits until the load has had this many more payments acknowledged. */
  async until(load: CallLoad, more: number): Promise<void> {
    const wanted = load.hurry(more);
    await eventually(`${wanted} payments`, () => load.acknowledged >= wanted).catch((cause) => {
      throw new Error(`${load.acknowledged} of ${wanted} payments; ${load.whyUnknown}`, { cause });
    });
  }

  /**
   * Starts workflows, awakeables, timers and delayed sends. They are in flight until `check` or `finishJobs`.
   */
  startJobs(): Promise<void> {
    return startJobs(this.bank);
  }

  finishJobs(): Promise<void> {
    return finishJobs(this.bank);
  }

  /**
   * Kills exactly the invocations that a recovery's JSON result lists as stuck. Returns the allowance for
   * `check`.
   */
  async killStuck(result: unknown): Promise<Allowance> {
    const { stuckInvocations = [] } = applicationResultSchema.parse(result);
    return { killed: await this.bank.kill(stuckInvocations.map(({ id }) => id)) };
  }

  /** Stops the load and checks the bank. The test fails on any fault that the allowance does not explain. */
  async check(allowance: Allowance = {}): Promise<CheckResult> {
    await this.stopLoad();
    const result = await checkBank(this.bank, allowance);
    const faults = result.faults.map(({ message }) => message);
    expect(faults, faults.join(' ')).toEqual([]);
    return result;
  }

  /**
   * Waits until a new cluster has moved each log's sequencer to the leader of its partition. If the metadata
   * store were lost before that, Restate would seal the log for the move and be unable to extend it. Calls
   * would then stop for a reason unrelated to the test.
   */
  settled(): Promise<void> {
    return settle(this.cluster, realClock, AbortSignal.timeout(PATIENCE_MS));
  }

  /** Stops the load, and waits until every node has applied all acknowledged records. */
  async applied(): Promise<void> {
    await this.stopLoad();
    await this.bank.drain();
    await awaitApplied(this.cluster, realClock, AbortSignal.timeout(PATIENCE_MS));
  }

  /**
   * Shuts all nodes down cleanly and starts them again, so that the state that the partitions have applied is
   * on disk.
   */
  async restart(): Promise<void> {
    const { names } = this;
    for (const name of names) await this.stop(name);
    await this.cli.must(0, 'sandbox', 'start', ...names);
    await eventually('tails of all logs', () => isDone(this.#tails()));
    await this.settled();
  }

  /** Shuts a node down cleanly. */
  async stop(name: string): Promise<void> {
    const pid = await this.#readPid(name);
    process.kill(pid, 'SIGTERM');
    await eventually(`the end of ${name}`, () => !isRunning(pid));
  }

  async #readPid(name: string): Promise<number> {
    return JSON.parse(await this.cli.text(`run/${name}.json`)).pid;
  }

  /**
   * A starting node exits if it asks a metadata server that has restarted, and has not yet loaded the cluster's name.
   * This starts all nodes, and restarts such a node while `work` runs, as a service manager would. Any other exit is
   * a failure.
   */
  async startSupervised(work: () => Promise<void>): Promise<void> {
    await this.cli.run(['sandbox', 'start', ...this.names]);
    let isDone = false;
    const watch = async () => {
      for (; !isDone; await realClock.sleep(500))
        for (const name of this.names) {
          if (isRunning(await this.#readPid(name))) continue;
          const lastRun = (await this.cli.text(`output/${name}.txt`)).split('Starting Restate Server').at(-1);
          expect(lastRun).toContain('cluster name mismatch: expected Unspecified');
          console.log(`${name} has exited while it joined the cluster.`);
          await this.cli.must(0, 'sandbox', 'start', name);
        }
    };
    const working = work().finally(() => {
      isDone = true;
    });
    await Promise.all([watch(), working]);
  }

  /** Waits until `count` nodes answer. A node listens on its port before it is ready to answer. */
  async answers(count: number): Promise<void> {
    await eventually(`answers of ${count} nodes`, async () => {
      const nodes = await this.cluster.observe();
      return nodes.filter(({ answer }) => answer.kind === 'answered').length >= count;
    });
  }

  async #tails(): Promise<void> {
    const { logs } = await this.chains();
    for (const logId of logs.keys()) await this.cluster.findTail(logId);
  }

  /** Trims the log below this LSN on every node. No partition may still need those records. */
  async trim(logId: number, lsn: bigint): Promise<void> {
    const client = new RestateClient({ requestTimeoutMs: 5_000 });
    const [address = ''] = this.state.logServers.map(({ id }) => this.address(id));
    const request = { log_id: logId, trim_point: (lsn - 1n).toString() };
    const method = 'cluster_ctrl.ClusterCtrlSvc/TrimLog';
    // Retry, because the first request to a node that has just become the controller has no effect on the
    // chain.
    await eventually(`a chain of log ${logId} without its head`, async () => {
      await client.ask(address, { method, request, changes: true });
      return (await this.chains()).logs.get(logId)?.[0]?.base !== 1n;
    });
    client.close();
  }

  /**
   * Adds a segment as an operator would, with all nodes in its nodeset and its sequencer on the partition's
   * leader. Retries, because Restate may extend the chain first.
   */
  async reconfigure(logId: number): Promise<void> {
    await eventually(`a new segment of log ${logId}`, () => isDone(this.#extend(logId)));
  }

  async reconfigureAll(): Promise<void> {
    for (const logId of this.logIds) await this.reconfigure(logId);
  }

  async #extend(logId: number): Promise<void> {
    const [ids, leaders] = await Promise.all([this.idsByName(), this.leaders()]);
    const nodeset = this.state.logServers.flatMap(({ id }) => ids.get(id) ?? []);
    // Restate would immediately move a sequencer on any other node to the partition's leader.
    const sequencer = leaders.get(logId) ?? nodeset[logId % nodeset.length] ?? 1;
    await this.cluster.sealAndExtend({ logId, replication: { node: 2 }, nodeset, sequencer });
  }

  /** Maps each partition id, which is also its log id, to the node id of its leader. */
  async leaders(): Promise<ReadonlyMap<number, number>> {
    const partitions = (await this.cluster.partitions()) ?? [];
    return new Map(
      partitions.flatMap(({ partitionId, leader }) =>
        leader === undefined ? [] : [[partitionId, leader.id]],
      ),
    );
  }

  /** Returns a node that leads no partition, so that the other nodes are unaffected if it stops. */
  async followerOnly(): Promise<string> {
    const [ids, leaders] = await Promise.all([this.idsByName(), this.leaders()]);
    const led = [...leaders.values()];
    const found = [...ids].find(([, id]) => !led.includes(id));
    if (found === undefined) throw new Error('every node leads a partition');
    return found[0];
  }

  /** Maps node names to ids. Restate assigns ids in the order in which the nodes join. */
  async idsByName(): Promise<ReadonlyMap<string, number>> {
    const register = await this.cluster.registers.get(NODES);
    const decoded = register && decodeNodes(register.bytes);
    if (decoded?.ok !== true) throw new Error(`no nodes: ${decoded?.problem}`);
    return new Map(decoded.value.nodes.map(({ id, name }) => [name, id]));
  }

  chains(): Promise<Chains> {
    return readChains(this.cluster);
  }

  /** Returns the panics in the nodes' output since they were started. */
  panics(): Promise<string[]> {
    return this.said(/panicked|PANIC/);
  }

  /** Returns the last matching lines of each node's output. */
  async said(pattern: RegExp): Promise<string[]> {
    const nodes = [...this.state.logServers, ...this.state.metaStore.members];
    const files = nodes.flatMap(({ id }) => [
      this.cli.file('output', `${id}.txt`),
      this.cli.file('run', `${id}.output.txt`),
    ]);
    const texts = await Promise.all(files.map((file) => readFile(file, 'utf8').catch(() => '')));
    return texts.flatMap((text) =>
      text
        .split('\n')
        .filter((line) => pattern.test(line))
        .slice(-40),
    );
  }

  /**
   * Deletes these nodes' data of the built-in metadata store while they run. They continue with the state
   * that they have in memory.
   */
  async deleteMetadata(...nodes: string[]): Promise<void> {
    for (const id of nodes)
      await rm(join(this.cli.dir, 'data', id, id, METADATA_DIRECTORY), { recursive: true, force: true });
  }

  async down(): Promise<void> {
    // Only the nodes' output shows why they stopped or stalled, and it is deleted with the cluster.
    if (TestRunner.getCurrentTest()?.result?.state === 'fail')
      console.error((await this.said(/\S/)).join('\n'));
    await this.stopLoad();
    await this.bank.close();
    await this.cluster.close();
    await this.cli.down();
  }
}

/**
 * Guards against a hang and is not an expected duration. A test that times out should report what it was
 * waiting for.
 */
const PATIENCE_MS = 120_000;

/** Whether the request succeeded. If it did not, the caller may retry it. */
export async function isDone(asked: Promise<unknown>): Promise<boolean> {
  try {
    await asked;
    return true;
  } catch (error) {
    if (!isPortError(error)) throw error;
    console.warn(`not yet: ${error.message}`);
    return false;
  }
}

export async function eventually(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await isSo())) {
    if (Date.now() > deadline) throw new Error(`in vain: ${what}`);
    await realClock.sleep(50);
  }
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/**
 * Asserts that `after` contains every segment of `before`. Restate may have appended segments, or replaced a
 * last segment that held no records.
 */
export function expectContinued(after: Chains, before: Chains): void {
  for (const [logId, segments] of before.logs) {
    const wanted = shapeOf(segments);
    const found = shapeOf(after.logs.get(logId)).slice(0, wanted.length);
    const [last, now] = [segments.at(-1), after.logs.get(logId)?.[wanted.length - 1]];
    const isReplaced = last !== undefined && now?.base === last.base && now.index > last.index;
    const whole = isReplaced ? -1 : wanted.length;
    expect(found.slice(0, whole), `log ${logId}`).toEqual(wanted.slice(0, whole));
  }
}

/** Returns the index, base and kind of each segment, which are the fields on which two chains must agree. */
function shapeOf(segments: readonly Segment[] | undefined): string[] {
  return (segments ?? []).map(({ index, base, kind }) => `${index}@${base} ${kind}`);
}
