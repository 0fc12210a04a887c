import type { Command } from '../../cli/app.ts';
import { formatCell, formatCsvLine, formatLongTable } from '../../cli/valueText.ts';
import { toJson } from '../../core/codec/common.ts';
import { shellText } from '../../core/commandLine.ts';
import { chunked } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { escapeText } from '../../core/restate/objects/objectText.ts';
import { plural } from '../../core/text.ts';
import { requireRestate } from '../../engines/clusters/connection.ts';
import { type OpenMoment, openMoment } from '../../engines/restate/history/pastMoment.ts';
import { type QueryResult, runQuery } from '../../engines/restate/history/query.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { resolveMomentFlag } from '../../engines/restate/moments/relativeTime.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';

const FORMATS = ['table', 'json', 'csv'] as const;

export const queryCommand: Command<App, 'history query'> = async (app, [sql], options) => {
  const format = options.oneOf('format', FORMATS) ?? (app.flags.json ? 'json' : 'table');
  if (app.flags.json && format !== 'json')
    throw usageError(`--json cannot be combined with --format ${shellText([format])}.`);
  if (sql?.trim() === '') throw usageError('The query is empty.');
  if (sql === undefined && format === 'csv') throw usageError('--format csv needs a query.');
  const at = options.required('at');
  const open = async (): Promise<OpenMoment> => {
    const connection = await followReplacements(requireRestate(await app.connectAny(), '`history`'));
    const wanted = await resolveMomentFlag(connection, '--at', at);
    return await openMoment(app, connection, { wanted, nearestProven: options.flag('nearestProven') });
  };
  const moment = await orInterrupted(app, open());
  const { selection } = moment;
  const head = { schemaVersion: 1, at: selection.at, verdict: selection.proof ? 'proven' : 'unproven' };
  if (selection.proof === undefined)
    app.reporter.note(
      'Messages between partitions were in flight at this moment, ' +
        'so two partitions may disagree about one. --nearest-proven avoids that.',
    );
  if (sql === undefined) {
    const { adminUrl } = moment.node;
    if (format === 'json') await app.out.bytes(`${toJson({ ...head, adminUrl })}\n`);
    else app.out.line({}, describeNode(selection.at, adminUrl));
    await keepRunning(app, moment);
    return EXIT.done;
  }
  const result = await orInterrupted(app, runQuery(moment.admin, sql));
  const { columns, rows } = result;
  if (format === 'csv') await orInterrupted(app, writeCsv(app, result));
  else if (format === 'json') await app.out.bytes(`${toJson({ ...head, columns, rows }, 2)}\n`);
  else app.out.result({}, () => formatResult(app, selection.at, result));
  return EXIT.done;
};

function describeNode(at: number, adminUrl: string): string {
  return [
    `A temporary node holds ${formatTime(at)}. Its admin API is ${adminUrl}.`,
    `  $ RESTATE_ADMIN_URL=${adminUrl} restate sql "SELECT * FROM state LIMIT 10"`,
    `  $ curl ${shellText([adminUrl])}/query --json '{"query": "SELECT * FROM state LIMIT 10"}'`,
    'Only your account can query it. Press Ctrl-C to stop and delete it.',
  ].join('\n');
}

const CHECK_MS = 5_000;

/** Returns on an interrupt, and throws if the node stops by itself. */
async function keepRunning({ clock, signal }: App, { node }: OpenMoment): Promise<void> {
  try {
    for (let failures = 0; failures < 3; ) {
      await clock.sleep(CHECK_MS, signal);
      failures = (await orInterrupted({ signal }, node.cluster.replicas())) === undefined ? failures + 1 : 0;
    }
  } catch (error) {
    if (signal.aborted) return;
    throw error;
  }
  throw new DrError('E_UNREACHABLE', {
    message: 'The temporary node has stopped. The cluster and the repository were not changed.',
    hint: 'Run the command again.',
  });
}

/** Lists and structs become JSON. */
function toCell(value: unknown): string | number | bigint | boolean | null {
  if (typeof value === 'object' && value !== null) return toJson(value);
  return (value ?? null) as string | number | bigint | boolean | null;
}

const ROWS_PER_WRITE = 1_000;

async function writeCsv({ out }: App, { columns, rows }: QueryResult): Promise<void> {
  await out.bytes(formatCsvLine(columns));
  for (const batch of chunked(rows, ROWS_PER_WRITE))
    await out.bytes(batch.map((row) => formatCsvLine(columns.map((name) => toCell(row[name])))).join(''));
}

function formatResult({ out }: App, at: number, { columns, rows }: QueryResult): string {
  const cells = rows.map((row) =>
    columns.map((name) => formatCell(String(toCell(row[name]) ?? 'NULL'), out)),
  );
  const summary = `${plural(rows.length, 'row')} at ${formatTime(at)}.`;
  return columns.length === 0
    ? summary
    : `${formatLongTable(out, columns.map(escapeText), cells)}\n${summary}`;
}
