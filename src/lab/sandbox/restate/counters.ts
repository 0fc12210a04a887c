import { readFile } from 'node:fs/promises';
import { Agent } from 'undici';
import type { App } from '../../../cli/app.ts';
import { decodeJson } from '../../../core/codec/chain.ts';
import { DrError, isPortError } from '../../../core/errors.ts';
import { CHAINS, type Chains } from '../../../core/restate/values.ts';
import type { ExtendRequest, RestateCluster } from '../../../engines/restate/Cluster.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import { replaceFile } from '../../../system/files.ts';
import type { Clock } from '../../../system/ports.ts';
import { paths, type Sandbox, urlOf } from '../layout.ts';
import { type Counters, countersSchema } from '../results.ts';

interface CallLoadRequest {
  /** Where the counters are called; the next one is tried when one certainly took nothing. */
  readonly ingress: readonly string[];
  /** Ends after so many additions, if not before. */
  readonly additions?: number;
  /** What earlier loads were told: counted on from there. */
  readonly before?: Counters;
  /** Callers pause between their calls unless they are hurried: at full speed they take the processor from what is being watched. */
  readonly isPaced?: boolean;
  readonly clock: Clock;
}

const COUNTERS = 8;
const WORKERS = 4;
/** How long an addition may take: longer than a failover, shorter than a person's patience. */
const CALL_MS = 15_000;
const TIMEOUTS = { headersTimeout: CALL_MS, bodyTimeout: CALL_MS, connectTimeout: 1_000 };
const PAUSE_MS = 100;
const PACE_MS = 200;

/** Calls counters through Restate's ingress, continuously, and remembers what each call was told. */
export class CallLoad {
  acknowledged = 0;
  /** Calls that ended without an answer, or with a refusal after they were accepted. */
  unknown = 0;
  /** What became of the last such call. */
  whyUnknown = '';
  /** When each addition was acknowledged, on the request's clock, in that order. */
  readonly acknowledgedAt: number[] = [];
  readonly counters: Counters;
  readonly #request: CallLoadRequest;
  #agent = new Agent(TIMEOUTS);
  #begun = 0;
  #wanted = 0;

  constructor(request: CallLoadRequest) {
    this.#request = request;
    this.counters = structuredClone(request.before ?? {});
  }

  /** Until the signal; resolves when every call has ended. May be run again, and counts on. */
  async run(signal: AbortSignal): Promise<void> {
    this.#agent = new Agent(TIMEOUTS);
    try {
      await Promise.all(Array.from({ length: WORKERS }, (_, worker) => this.#work(worker, signal)));
    } finally {
      await this.#agent.close();
    }
  }

  /** No pauses until so many more additions are acknowledged. Answers how many there are then. */
  hurry(more: number): number {
    this.#wanted = this.acknowledged + more;
    return this.#wanted;
  }

  async #work(worker: number, signal: AbortSignal): Promise<void> {
    const { additions, isPaced, clock } = this.#request;
    for (let turn = worker; !signal.aborted && this.#begun < (additions ?? Infinity); turn += 1) {
      this.#begun += 1;
      const key = `c${(turn * 7 + worker) % COUNTERS}`;
      await this.#add(key, turn);
      if (isPaced && this.acknowledged >= this.#wanted) await clock.sleep(PACE_MS);
    }
  }

  async #add(key: string, turn: number): Promise<void> {
    const { ingress, clock } = this.#request;
    for (let tries = 0; tries < ingress.length; tries += 1) {
      const outcome = await this.#call(ingress[(turn + tries) % ingress.length] ?? '', key);
      if (outcome === 'refused') continue;
      this.#count(key, outcome);
      return;
    }
    // Nobody took it: nothing happened, and nothing is counted.
    this.#begun -= 1;
    await clock.sleep(PAUSE_MS);
  }

  #count(key: string, outcome: 'acknowledged' | 'unknown'): void {
    this[outcome] += 1;
    if (outcome === 'acknowledged') this.acknowledgedAt.push(this.#request.clock.now());
    const told = this.counters[key] ?? { acknowledged: 0, unknown: 0 };
    this.counters[key] = { ...told, [outcome]: told[outcome] + 1 };
  }

  async #call(origin: string, key: string): Promise<'acknowledged' | 'unknown' | 'refused'> {
    try {
      const path = `/counter/${key}/add`;
      const { statusCode, body } = await this.#agent.request({ origin, path, method: 'POST' });
      const text = await body.text();
      if (statusCode === 200) return 'acknowledged';
      // A node that has not heard of the deployment yet takes nothing.
      if (statusCode === 404) return 'refused';
      this.whyUnknown = `${origin} answered ${statusCode}: ${text}`;
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? error.code : '';
      if (code === 'ECONNREFUSED' || code === 'UND_ERR_CONNECT_TIMEOUT') return 'refused';
      this.whyUnknown = `${origin}: ${error instanceof Error ? error.message : error}`;
    }
    return 'unknown';
  }
}

/** A counter that is being added to by calls of before answers when they are through, with the engine's own retries. */
const READ_ROUNDS = 4;

export async function readCounter(ingress: readonly string[], key: string): Promise<number> {
  const agent = new Agent(TIMEOUTS);
  const failures: string[] = [];
  try {
    for (const origin of Array.from({ length: READ_ROUNDS }, () => ingress).flat()) {
      try {
        const path = `/counter/${key}/get`;
        const { statusCode, body } = await agent.request({ origin, path, method: 'POST' });
        const text = await body.text();
        if (statusCode === 200) return Number(text);
        failures.push(`${origin} answers ${statusCode}: ${text}`);
      } catch (error) {
        failures.push(`${origin}: ${error instanceof Error ? error.message : error}`);
      }
    }
    throw new Error(`counter ${key} cannot be read: ${[...new Set(failures)].join('; ')}`);
  } finally {
    await agent.close();
  }
}

export interface CounterVerdict {
  readonly key: string;
  readonly acknowledged: number;
  readonly unknown: number;
  readonly value: number;
  /** `lost`: fewer than were acknowledged. `surplus`: more than were ever asked for. */
  readonly verdict: 'equal' | 'within' | 'lost' | 'surplus';
}

/** Every counter against what its callers were told. */
export async function checkCounters(
  ingress: readonly string[],
  counters: Counters,
): Promise<readonly CounterVerdict[]> {
  return await Promise.all(
    Object.entries(counters).map(async ([key, { acknowledged, unknown }]) => {
      const value = await readCounter(ingress, key);
      return { key, acknowledged, unknown, value, verdict: verdictOf(value, acknowledged, unknown) };
    }),
  );
}

function verdictOf(value: number, acknowledged: number, unknown: number): CounterVerdict['verdict'] {
  if (value === acknowledged) return 'equal';
  if (value < acknowledged) return 'lost';
  return value <= acknowledged + unknown ? 'within' : 'surplus';
}

const SAVE_EVERY_MS = 500;

export function ingressOf({ state }: Sandbox): string[] {
  return (state.restate?.nodes ?? []).map(({ ingressPort }) => urlOf(ingressPort));
}

/** Adds to counters; what their callers were told is kept in `DIR/counters.json`, also when this is killed. */
export async function runCallLoad(app: App, sandbox: Sandbox, additions: number | undefined) {
  const countersFile = paths.counters(sandbox.dir);
  const startedAt = app.clock.now();
  const load = new CallLoad({
    ingress: ingressOf(sandbox),
    ...(additions === undefined ? {} : { additions }),
    before: await readCounters(sandbox),
    clock: app.clock,
  });
  const stage = app.reporter.stage('calling the counters');
  const ended = new AbortController();
  await Promise.all([
    load.run(app.signal).finally(() => ended.abort()),
    saveUntil(app, ended.signal, () => replaceFile(countersFile, JSON.stringify(load.counters))),
  ]);
  stage.done(`${load.acknowledged} additions acknowledged, ${load.unknown} unknown`);
  const { acknowledged, unknown } = load;
  return { acknowledged, unknown, elapsedMs: app.clock.now() - startedAt, countersFile };
}

/** The last time after the end: what was told in the last moment counts, too. */
async function saveUntil(app: App, ended: AbortSignal, save: () => Promise<void>): Promise<void> {
  for (let isLast = false; !isLast; ) {
    await app.clock.sleep(SAVE_EVERY_MS, ended).catch(() => undefined);
    isLast = ended.aborted;
    await save();
  }
}

/** Every counter of this sandbox against what its callers were told. */
export async function checkSandboxCounters(sandbox: Sandbox): Promise<readonly CounterVerdict[]> {
  return await checkCounters(ingressOf(sandbox), await readCounters(sandbox));
}

async function readCounters(sandbox: Sandbox): Promise<Counters> {
  const file = paths.counters(sandbox.dir);
  const text = await readFile(file, 'utf8').catch(() => '{}');
  const decoded = decodeJson(countersSchema, text);
  if (decoded.ok) return decoded.value;
  throw new DrError('E_CORRUPT', { message: `${file} is damaged. Nothing was changed.`, context: { file } });
}

const LOOK_AGAIN_MS = 200;
/** Where nothing moved for so long nothing will. */
const STILL_MS = 20_000;

/** The chains as the store has them. */
export async function readChains({ registers }: RestateCluster): Promise<Chains> {
  const register = await registers.get(CHAINS);
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok !== true) throw new Error(`no chains: ${decoded?.problem}`);
  return decoded.value;
}

/**
 * Puts each log's sequencer where its partition is led, as Restate does by itself five seconds later. Left to it, it may seal a log for
 * that when the store is gone, and cannot go on: then calls stop, and not by the disaster's doing. Resolves when every node has
 * heard of the last move, too: one that has not refuses to seal, and would remember an older chain.
 */
export async function settle(cluster: RestateCluster, clock: Clock, signal?: AbortSignal): Promise<void> {
  let still = { version: 0, since: clock.now() };
  for (;;) {
    signal?.throwIfAborted();
    const [chains, partitions, nodes] = await Promise.all([
      readChains(cluster),
      cluster.partitions(),
      cluster.look(),
    ]);
    const hasHeard = nodes.every(
      ({ answer }) =>
        answer.kind !== 'answered' || (answer.ident.versions.get(CHAINS) ?? 0) >= chains.version,
    );
    const apart = [...chains.logs].flatMap(([logId, segments]) => {
      const last = segments.at(-1);
      const leader = partitions?.find(({ partitionId }) => partitionId === logId)?.leader;
      const isBeside = last?.kind === 'replicated' && last.sequencer.id === leader?.id;
      return isBeside ? [] : [{ logId, last, leader }];
    });
    if (chains.version !== still.version) still = { version: chains.version, since: clock.now() };
    if (hasHeard && (apart.length === 0 || clock.now() - still.since > STILL_MS)) return;
    // One after the other: all chains are one register.
    for (const { logId, last, leader } of hasHeard ? apart : [])
      if (last?.kind === 'replicated' && leader !== undefined)
        await tryToExtend(cluster, { logId, ...last, sequencer: leader.id });
    await clock.sleep(LOOK_AGAIN_MS, signal);
  }
}

/** Restate may be quicker, or not be able to yet: whoever asked looks again. */
export async function tryToExtend(cluster: RestateCluster, request: ExtendRequest): Promise<void> {
  try {
    await cluster.sealAndExtend(request);
  } catch (error) {
    if (!isPortError(error)) throw error;
  }
}

/** Each partition has applied all of its log wherever it is kept; with no call under way, nothing is left to be. */
export async function awaitApplied(
  cluster: RestateCluster,
  clock: Clock,
  signal?: AbortSignal,
): Promise<void> {
  for (;;) {
    signal?.throwIfAborted();
    const [{ logs }, replicas = []] = await Promise.all([readChains(cluster), cluster.replicas()]);
    const tails = await Promise.all(
      [...logs.keys()].map(async (id) => [id, (await cluster.findTail(id)).lsn] as const),
    );
    const isBehind = ([id, lsn]: readonly [number, bigint]) =>
      replicas.some((one) => one.partitionId === id && one.appliedLsn < lsn - 1n);
    if (!tails.some(isBehind)) return;
    await clock.sleep(LOOK_AGAIN_MS, signal);
  }
}
