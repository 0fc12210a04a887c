import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import type { Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { largest, sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { attempt, usageError } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { logId } from '../../core/ids.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { type ClusterNode, EPOCH_PREFIX } from '../../core/restate/values.ts';
import { inflect, listed, plural } from '../../core/text.ts';
import type { Verification, VerifyProblem } from '../../core/verification.ts';
import { heaviestFirst, problemsIn, weighProblems } from '../../core/verification.ts';
import { assessRestate } from '../../engines/assess/restate/assess.ts';
import { openLog } from '../../engines/native/connection.ts';
import { observeRestore } from '../../engines/native/restore/observeRestore.ts';
import { verify } from '../../engines/native/verify/verify.ts';
import type { AckedVerdict, LostEntry } from '../../engines/native/verify/verifyAcked.ts';
import { parseAcked, verifyAcked } from '../../engines/native/verify/verifyAcked.ts';
import type { RestateContext } from '../../engines/restate/context.ts';
import { decodeSet } from '../../engines/restate/format/decode.ts';
import { readRegisters } from '../../engines/restate/observe/readRegisters.ts';
import { type LocatedNode, verifyLog } from '../../engines/restate/observe/verifyLog.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { App } from '../shared/app.ts';
import { nextAfterVerify, verifyText } from './text.ts';

/**
 * `verify` reads every copy of every entry. `verify --acked FILE` reads, as a client would, the entries that
 * were acknowledged to a load generator. Exit codes: 0 intact, 3 at risk, 4 lost, 5 no server is reachable.
 */
export const verifyCommand: Command<App, 'verify'> = async (app, _, options) => {
  const file = options.text('acked');
  if (file === undefined) return verifyAll(app, options);
  if (options.flag('apply'))
    throw usageError('--apply covers the whole cluster, and cannot be combined with --acked.');
  return verifyFile(app, file);
};

async function verifyAll(app: App, options: Options<'verify'>): Promise<ExitCode> {
  const release = options.flag('apply');
  const losses = parseAcceptLoss(options, 'verify');
  if (losses.names.length > 0 && !release) throw usageError('--accept-loss needs --apply.');
  const connection = await app.connectAny();
  if (connection.engine === 'restate')
    options.refuse(['apply'], 'does not apply to Restate, because recoveries do not freeze its logs');
  // The logs of an unfinished restore have no registers yet, so they would be overlooked or reported as lost.
  if (connection.engine === 'native') refuseIfRestoring(await observeRestore(connection.cluster));
  const probe = options.flag('probe');
  const result =
    connection.engine === 'restate'
      ? await verifyRestate({ ...connection, probe })
      : await verify(connection.cluster, { release, acceptLoss: losses.expand });
  app.out.result(result, () => verifyText(result, app.isLed), nextAfterVerify(result));
  return VERDICT_EXIT[result.verdict];
}

const VERDICT_EXIT: Readonly<Record<Verification['verdict'], ExitCode>> = {
  ok: EXIT.done,
  risk: EXIT.attention,
  loss: EXIT.refused,
  unreachable: EXIT.unreachable,
};

async function verifyFile(app: App, file: string): Promise<ExitCode> {
  const byLog = parseAcked(await app.readJsonText(file), file);
  if (byLog.size === 0) app.reporter.warn(`${file} lists no entries, so this check proves nothing.`);
  const connection = await app.connect();
  const verdicts: AckedVerdict[] = [];
  for (const [name, entries] of byLog) {
    const stage = app.reporter.stage(`reading log ${name} back`);
    const verdict = await verifyAcked(openLog(connection, logId(name)), logId(name), entries);
    stage.done(`${verdict.checked - verdict.lost.length} of ${verdict.checked} found`);
    verdicts.push(verdict);
  }
  const lost = verdicts.flatMap((verdict) => verdict.lost);
  const checked = sumBy(verdicts, (verdict) => verdict.checked);
  const trimmed = sumBy(verdicts, (verdict) => verdict.trimmed);
  const ok = lost.length === 0;
  app.out.result({ ok, checked, trimmed, lost }, () =>
    ok ? sound(checked, trimmed) : losses(app, checked, lost),
  );
  return ok ? EXIT.done : EXIT.refused;
}

function sound(checked: number, trimmed: number): string {
  if (checked === 0) return 'No entries were checked.';
  const given = trimmed === 0 ? '' : ` ${trimmed} of them were trimmed intentionally.`;
  return `${inflect(checked, 'The acknowledged entry is', `All ${plural(checked, 'acknowledged entry')} are`)} present.${given}`;
}

function losses(app: App, checked: number, lost: readonly LostEntry[]): string {
  const rows = lost.slice(0, 100).map((one) => [one.logId, String(one.position), one.problem, one.detail]);
  const more =
    lost.length > rows.length ? `\n… and ${lost.length - rows.length} more (--json lists all)` : '';
  return (
    `${lost.length} of ${plural(checked, 'acknowledged entry')} cannot be read ` +
    `back:\n${app.out.table(['log', 'position', 'problem', 'detail'], rows)}${more}`
  );
}

interface RestateVerifyRequest extends RestateContext {
  /** Adds a new segment to every log, which is the only way to prove that this is possible. */
  readonly probe: boolean;
}

const LOGS_AT_A_TIME = 16;

/**
 * Runs the `assess` checks, and checks the copies of every record and the tail of every log. Changes nothing
 * unless `probe` is set.
 */
export async function verifyRestate(request: RestateVerifyRequest): Promise<Verification> {
  const { cluster, probe } = request;
  const assessment = await assessRestate({ ...request, comparesLsns: true });
  // If the metadata store is lost, which is already a finding, the nodes' caches show where the records
  // belong.
  const readKnown = async () =>
    decodeSet('store', 'the store', (await readRegisters(cluster, request)).set).set;
  const before = await readKnown();
  const tails = await TaskPool.each(
    [...(before.chains?.logs.keys() ?? [])],
    LOGS_AT_A_TIME,
    async (logId) => ({
      logId,
      tail: await attempt(() => cluster.findTail(logId)),
    }),
  );
  const after = await readKnown();
  const known = after.chains === undefined ? before : after;
  const nodes = located(known.nodes?.nodes ?? [], assessment);
  const replicas = ((await cluster.replicas()) ?? []).filter(({ broken }) => broken === undefined);
  const findApplied = (logId: number): bigint =>
    replicas.flatMap((one) => (one.partitionId === logId ? one.appliedLsn : [])).reduce(largest, 0n);
  // A probe seals a log and briefly delays its calls, so logs are probed one at a time.
  const logs = await TaskPool.each(tails, probe ? 1 : LOGS_AT_A_TIME, ({ logId, tail }) => {
    const segments = known.chains?.logs.get(logId) ?? [];
    return verifyLog({ cluster, logId, tail, segments, nodes, applied: findApplied(logId), probe });
  });
  const problems = heaviestFirst([
    // Backups are not read here. `assess` reports on them.
    ...problemsIn(assessment.findings.filter(({ code }) => !code.startsWith('BACKUP_'))),
    ...logs.flatMap((log) => log.problems),
    ...oldRegisters(assessment),
  ]);
  const checks = logs.flatMap(({ segments }) => segments);
  const verdict = assessment.verdict === 'unreachable' ? 'unreachable' : weighProblems(problems);
  const { id, name, engine } = assessment.cluster;
  return {
    ok: verdict === 'ok',
    verdict,
    cluster: { id, name, engine },
    problems,
    released: [],
    accepted: [],
    checked: {
      logs: logs.length,
      segments: checks.length,
      copies: sumBy(checks, ({ copies }) => copies),
      positions: sumBy(checks, ({ positions }) => Number(positions)),
      entries: 0,
      bytes: 0,
      descriptors: 0,
      snapshots: 0,
    },
  };
}

function located(nodes: readonly ClusterNode[], { logServers }: Assessment): LocatedNode[] {
  return nodes.map((node) => {
    const server = logServers.find(({ id, state }) => id === node.name && state === 'ok');
    return { node, ...(server?.node !== undefined && { address: server.node.address }) };
  });
}

/**
 * Reports nodes whose cached registers are out of date. Epochs are skipped, because nodes do not cache them.
 */
function oldRegisters({ logServers, metaStore: { registers = {} } }: Assessment): VerifyProblem[] {
  return logServers.flatMap(({ id, state, node }) => {
    const old = Object.entries(registers).filter(([key, version]) => {
      const remembered = node?.remembers[key];
      return !key.startsWith(EPOCH_PREFIX) && remembered !== undefined && remembered < version;
    });
    if (state !== 'ok' || old.length === 0) return [];
    const message = `${id} has an older version of ${listed(old.map(([key]) => key))} than the metadata store.`;
    return [{ weighs: 'risk', kind: 'old registers', servers: [id], message, next: null }];
  });
}
