import type { z } from 'zod';
import type { Options } from '../../../cli/options.ts';
import type { App } from '../../../commands/shared/app.ts';
import { decodeJson } from '../../../core/codec/chain.ts';
import { inlineCommand, shellText } from '../../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../../core/errors.ts';
import { plural } from '../../../core/text.ts';
import { exists } from '../../../system/durableFile.ts';
import { replaceFile } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import { rest } from '../../../system/retry.ts';
import { paths, type Sandbox, urlOf } from '../layout.ts';
import { type Counters, countersSchema } from '../results.ts';
import { checkBank, describeCheck } from './bank/check.ts';
import { Bank } from './bank/client.ts';
import { startJobs, upgradeWithJobsInFlight } from './bank/jobs.ts';
import { ledgerSchema } from './bank/ledger.ts';
import { HttpApi, type Reply } from './http.ts';
import { CallLoad } from './load.ts';

/** `sandbox load` on Restate: it calls the counters, or the bank with `--bank`. */
export async function loadRestate(
  app: App,
  sandbox: Sandbox,
  options: Options<'sandbox load'>,
): Promise<ExitCode> {
  const isBank = options.flag('bank');
  if (options.flag('check')) return await (isBank ? checkSandboxBank : checkSandboxCounters)(app, sandbox);
  const calls = options.flag('forever') ? Infinity : (options.count('entries', 1) ?? 1_000);
  const { file, ...summary } = await (isBank ? loadBank : loadCounters)(app, sandbox, calls);
  const { acknowledged, unknown, elapsedMs } = summary;
  app.out.result({ dir: sandbox.dir, ...summary, [isBank ? 'ledgerFile' : 'countersFile']: file }, () =>
    [
      `${acknowledged} ${isBank ? 'payments' : 'additions'} acknowledged, ${unknown} unknown, ` +
        `in ${(elapsedMs / 1000).toFixed(1)} s.`,
      'Next: ' +
        `${inlineCommand('sandbox load', ...(isBank ? ['--bank'] : []), '--check', '--dir', sandbox.dir)}`,
    ].join('\n'),
  );
  return unknown === 0 ? EXIT.done : EXIT.attention;
}

async function loadCounters(app: App, sandbox: Sandbox, calls: number) {
  const file = paths.counters(sandbox.dir);
  const counters = (await readRecord(file, countersSchema)) ?? {};
  const call = addToCounters(connectIngress(app, sandbox), counters);
  return await runLoad(app, { title: 'calling the counters', call, calls, file, record: counters });
}

async function checkSandboxCounters(app: App, sandbox: Sandbox): Promise<ExitCode> {
  const told = (await readRecord(paths.counters(sandbox.dir), countersSchema)) ?? {};
  const counters = await checkCounters(connectIngress(app, sandbox), told);
  const ok = counters.every(({ verdict }) => verdict !== 'lost' && verdict !== 'surplus');
  app.out.result({ dir: sandbox.dir, ok, counters }, () => {
    const rows = counters.map((one) => [one.key, one.verdict, String(one.acknowledged), String(one.value)]);
    return app.out.table(['counter', 'verdict', 'acknowledged', 'stands at'], rows);
  });
  return ok ? EXIT.done : EXIT.refused;
}

function connectIngress(app: App, { state }: Sandbox): HttpApi {
  const origins = (state.restate?.nodes ?? []).map(({ ingressPort }) => urlOf(ingressPort));
  const ingress = new HttpApi(() => origins, app.clock, app.signal);
  app.defer(() => ingress.close());
  return ingress;
}

async function loadBank(app: App, sandbox: Sandbox, calls: number) {
  const file = paths.ledger(sandbox.dir);
  const bank = await connectBank(app, sandbox);
  if (bank.ledger.partitions.length === 0) {
    // A sandbox made by an earlier release has registered only the counters.
    await bank.redeploy();
    await bank.openAccounts();
    await upgradeWithJobsInFlight(bank);
  }
  await startJobs(bank);
  return await runLoad(app, {
    title: 'making payments',
    call: () => bank.pay(),
    calls,
    file,
    record: bank.ledger,
  });
}

async function checkSandboxBank(app: App, sandbox: Sandbox): Promise<ExitCode> {
  const { dir } = sandbox;
  if (!(await exists(paths.ledger(dir))))
    throw usageError(
      'The sandbox has no payments to check. ' +
        `Make some with \`vlog-dr sandbox load --bank --dir ${shellText([dir])}\`.`,
    );
  const bank = await connectBank(app, sandbox);
  const result = await checkBank(bank).finally(() =>
    replaceFile(paths.ledger(dir), JSON.stringify(bank.ledger)),
  );
  const { faults, probes, repeated, jobs, imbalance } = result;
  const ok = faults.length === 0;
  app.out.result(
    { dir, ok, faults, probes, repeated, jobs, imbalance, lost: result.lost.map(({ id }) => id) },
    () => [`${describeCheck(result)}.`, ...faults.map(({ message }) => `PROBLEM  ${message}`)].join('\n'),
  );
  return ok ? EXIT.done : EXIT.refused;
}

async function connectBank(app: App, { dir, state }: Sandbox): Promise<Bank> {
  const file = paths.ledger(dir);
  const earlier = await readRecord(file, ledgerSchema);
  const bank = new Bank({ state: () => state, clock: app.clock, signal: app.signal }, earlier);
  app.defer(() => bank.close());
  // The new session number must be on disk before any payment uses it.
  await replaceFile(file, JSON.stringify(bank.ledger));
  return bank;
}

interface RecordedLoad {
  readonly title: string;
  readonly call: () => Promise<Reply>;
  readonly calls: number;
  readonly file: string;
  /** The object in which `call` records the outcomes. */
  readonly record: object;
}

const SAVE_EVERY_MS = 500;

/**
 * Saves the record regularly, so that most of it survives if this process is killed, and once more at the
 * end.
 */
async function runLoad(app: App, { title, call, calls, file, record }: RecordedLoad) {
  const { clock } = app;
  const startedAt = clock.now();
  const load = new CallLoad({ call, calls, clock });
  const stage = app.reporter.stage(title);
  const ended = new AbortController();
  const keepSaving = async () => {
    for (let isLast = false; !isLast; ) {
      await rest(clock, SAVE_EVERY_MS, ended.signal);
      isLast = ended.signal.aborted;
      await replaceFile(file, JSON.stringify(record));
    }
  };
  await Promise.all([load.run(app.signal).finally(() => ended.abort()), keepSaving()]);
  const { acknowledged, unknown } = load;
  stage.done(`${plural(acknowledged, 'call')} acknowledged, ${unknown} unknown`);
  return { acknowledged, unknown, elapsedMs: clock.now() - startedAt, file };
}

async function readRecord<T>(file: string, schema: z.ZodType<T>): Promise<T | undefined> {
  if (!(await exists(file))) return undefined;
  const decoded = decodeJson(schema, await readText(file));
  if (decoded.ok) return decoded.value;
  throw new DrError('E_CORRUPT', { message: `${file} is damaged. Nothing was changed.`, context: { file } });
}

const COUNTERS = 8;

/** Returns a function that adds 1 to each counter in turn, and records the outcome in `counters`. */
function addToCounters(ingress: HttpApi, counters: Counters): () => Promise<Reply> {
  let turn = 0;
  return async () => {
    const key = `c${turn++ % COUNTERS}`;
    const reply = await ingress.send({ path: `/counter/${key}/add` });
    if (reply.outcome === 'refused') return reply;
    const outcome = reply.outcome === 'acknowledged' ? 'acknowledged' : 'unknown';
    const told = counters[key] ?? { acknowledged: 0, unknown: 0 };
    counters[key] = { ...told, [outcome]: told[outcome] + 1 };
    return reply;
  };
}

interface CounterVerdict {
  readonly key: string;
  readonly acknowledged: number;
  readonly unknown: number;
  readonly value: number;
  /**
   * `lost`: the value is below the number of acknowledged additions. `surplus`: it exceeds the number that
   * were requested.
   */
  readonly verdict: 'equal' | 'within' | 'lost' | 'surplus';
}

/** Compares every counter with the acknowledgements that its callers recorded. */
async function checkCounters(ingress: HttpApi, counters: Counters): Promise<readonly CounterVerdict[]> {
  return await Promise.all(
    Object.entries(counters).map(async ([key, { acknowledged, unknown }]) => {
      const value = await ingress.require<number>({ path: `/counter/${key}/get` });
      return { key, acknowledged, unknown, value, verdict: judgeCounter(value, acknowledged, unknown) };
    }),
  );
}

function judgeCounter(value: number, acknowledged: number, unknown: number): CounterVerdict['verdict'] {
  if (value === acknowledged) return 'equal';
  if (value < acknowledged) return 'lost';
  return value <= acknowledged + unknown ? 'within' : 'surplus';
}
