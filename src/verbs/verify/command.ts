import type { Command } from '../../cli/app.ts';
import { acceptedLogs, type Options } from '../../cli/options.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import type { Verification } from '../../core/verification.ts';
import { openLog } from '../../engines/connection.ts';
import { verify } from '../../engines/native/verify.ts';
import {
  type AckedVerdict,
  type LostEntry,
  parseAcked,
  verifyAcked,
} from '../../engines/native/verifyAcked.ts';
import type { App } from '../app.ts';
import { verifyRestate } from './restate.ts';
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
  const losses = options.texts('acceptLoss');
  if (losses.length > 0 && !release) throw usageError('--accept-loss needs --apply.');
  const connection = await app.connectAny();
  if (connection.engine === 'restate')
    options.refuse(['apply'], 'does not apply to Restate, because recoveries do not freeze its logs');
  const probe = options.flag('probe');
  const result =
    connection.engine === 'restate'
      ? await verifyRestate({ ...connection, probe })
      : await verify(connection.cluster, { release, acceptLoss: (logs) => acceptedLogs(losses, logs) });
  app.out.result(result, () => verifyText(result), nextAfterVerify(result));
  return VERDICT_EXIT[result.verdict];
}

const VERDICT_EXIT: Readonly<Record<Verification['verdict'], ExitCode>> = {
  ok: EXIT.done,
  risk: EXIT.attention,
  loss: EXIT.refused,
  unreachable: EXIT.unreachable,
};

async function verifyFile(app: App, file: string): Promise<ExitCode> {
  const byLog = parseAcked(await app.readText(file), file);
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
  return `All ${checked} acknowledged entries are present.${given}`;
}

function losses(app: App, checked: number, lost: readonly LostEntry[]): string {
  const rows = lost.slice(0, 100).map((one) => [one.logId, String(one.position), one.problem, one.detail]);
  const more =
    lost.length > rows.length ? `\n… and ${lost.length - rows.length} more (--json lists all)` : '';
  return (
    `${lost.length} of ${checked} acknowledged entries cannot be read ` +
    `back:\n${app.out.table(['log', 'position', 'problem', 'detail'], rows)}${more}`
  );
}
