import { parseAcceptLoss } from '../../cli/acceptLoss.ts';
import { type Command, confirmApply } from '../../cli/app.ts';
import { parseLogId } from '../../cli/options.ts';
import { sameCommand } from '../../cli/typed.ts';
import type { Span } from '../../core/archive.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { sumBy } from '../../core/compare.ts';
import { describeDurability } from '../../core/durability.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { messageOf, usageError } from '../../core/errors.ts';
import { logletId } from '../../core/ids.ts';
import { type Entry, lastSegment } from '../../core/native/chain.ts';
import { appendCommand, exportCommand } from '../../core/native/reconstruct/holdings.ts';
import { holdingText } from '../../core/native/reconstruct/text.ts';
import { intervals, listOf, plural } from '../../core/text.ts';
import { awaitArchived } from '../../engines/native/archive/beforeTrim.ts';
import { appendExport } from '../../engines/native/client/appendExport.ts';
import {
  abortable,
  appendAll,
  markPauses,
  splitLines,
  untilInterrupted,
  withoutByteOrderMark,
} from '../../engines/native/client/appendLines.ts';
import { newLogIn } from '../../engines/native/cluster.ts';
import { openLog } from '../../engines/native/connection.ts';
import { type ExportSummary, openExport } from '../../engines/native/observe/heldEntries.ts';
import { assertOneCluster, checkPromptly } from '../../engines/native/observe/liveness.ts';
import { currentRegister } from '../../engines/native/registers/currentRegister.ts';
import { openLaterEntries, recordLaterExport } from '../../engines/native/restore/laterEntries.ts';
import { type Unread, unreadText } from '../../log/client/checkTail.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { dismissKind, planDismiss } from './dismissal.ts';
import { ReadDocument } from './readDocument.ts';

/**
 * `log append LOG`: appends one entry for each line of stdin. A line is either the payload itself or output
 * of `log export`.
 */
export const logAppendCommand: Command<App, 'log append'> = async (app, [name = ''], options) => {
  const { stdin, signal } = app;
  if (stdin.kind !== undefined)
    throw usageError(
      `\`log append\` reads lines from stdin, but stdin is ${stdin.kind}. Use a pipe or a file.`,
    );
  const log = openLog(await app.connectClient(), parseLogId(name));
  const appended = options.flag('exported')
    ? await appendExport(log, stdin.chunks, { spool: app.openSpool(), signal })
    : await appendAll(
        log,
        untilInterrupted(
          splitLines(markPauses(withoutByteOrderMark(abortable(stdin.chunks, signal)), app.clock)),
          signal,
        ),
      );
  app.out.result({ logId: name, ...appended }, () => {
    const where = appended.ranges.map(describeRange).join(', ');
    const message =
      `${appended.acknowledged} of ${plural(appended.entries, 'entry')} ` +
      `acknowledged${where === '' ? '' : ` at ${where}`}.`;
    if (appended.outcome === 'acknowledged') return message;
    return appended.outcome === 'partial'
      ? `${message} The others, and the rest of the input, are definitely not in the log.`
      : `${message} The others may or may not be in the log: read the log before appending them again. ` +
          'The rest of the input was not sent.';
  });
  return appended.outcome === 'acknowledged' ? EXIT.done : EXIT.attention;
};

function describeRange({ from, to }: Span): string {
  return to === from + 1n ? `${from}` : `${from}–${to - 1n}`;
}

export const logCreateCommand: Command<App, 'log create'> = async (app, [name = ''], options) => {
  const [givenUp] = parseAcceptLoss(options, 'log create').names;
  if (givenUp !== undefined && givenUp !== name)
    throw usageError(`--accept-loss names log ${givenUp}, but the command creates log ${name}.`);
  const connection = await app.connectClient({ create: true });
  const log = openLog(connection, parseLogId(name));
  const chain = await log.create({
    ...(await newLogIn(connection.cluster)),
    isLossAccepted: givenUp === name,
  });
  const first = lastSegment(chain);
  const nodeset = first.nodeset.map((member) => member.serverId);
  const durability = describeDurability(first.durability);
  app.out.result(
    { logId: name, version: chain.version, logletId: first.logletId, nodeset, durability },
    () => `Log ${name} accepts appends: loglet ${first.logletId} on ${nodeset.join(', ')}, ${durability}.`,
  );
  return EXIT.done;
};

/** The caller must be able to parse the JSON document. Its `next` field shows where to continue. */
const JSON_LIMIT = 10_000;

/**
 * `log read LOG`: prints one payload per line, or one document with `--json`. Exits with 5 if the log may
 * have more entries than can be read now.
 */
export const logReadCommand: Command<App, 'log read'> = async (app, [name = ''], options) => {
  const log = openLog(await app.connectClient(), parseLogId(name));
  const from = options.position('from') ?? (await log.chain()).trimPoint;
  const to = options.position('to');
  const limit = options.count('limit', 1) ?? (app.flags.json ? JSON_LIMIT : Infinity);
  const document = app.flags.json ? new ReadDocument(app) : undefined;
  const reading = log.readToEnd({ from, ...(to !== undefined && { to }) });
  let next = from;
  let unread: Unread | undefined;
  for (let left = limit; left > 0; ) {
    const { done, value } = await reading.next();
    if (done === true) {
      unread = value;
      break;
    }
    const chunk = value.slice(0, left);
    if (document !== undefined) await document.add(chunk);
    else await app.out.bytes(formatLines(chunk, options.flag('positions')));
    left -= chunk.length;
    next += BigInt(chunk.length);
  }
  await document?.print({ logId: name, from, next, unread: unread ?? null });
  if (unread === undefined) return EXIT.done;
  app.reporter.warn(`${unreadText(name, unread)} Run \`vlog-dr assess\` to see what to do.`);
  return EXIT.unreachable;
};

/**
 * `log tail LOG`: prints the exclusive end of the log. It changes nothing, so without the sequencer it prints
 * only a lower bound.
 */
export const logTailCommand: Command<App> = async (app, [name = '']) => {
  const log = openLog(await app.connectClient(), parseLogId(name));
  const { tail, kind } = await log.checkTail();
  if (kind === 'lowerBound') await log.assertTailObservable();
  app.out.result({ logId: name, tail, kind }, () => {
    if (kind === 'lowerBound')
      app.reporter.warn(
        "The log's sequencer is gone, or too few servers are reachable. " +
          'All entries below this position can be read, but there may be more.',
      );
    return String(tail);
  });
  return kind === 'lowerBound' ? EXIT.attention : EXIT.done;
};

/**
 * `log trim LOG --to P`: permanently deletes all entries below a position. Without `--apply` it only reports
 * what it would delete.
 */
export const logTrimCommand: Command<App, 'log trim'> = async (app, [name = ''], options) => {
  const trimPoint = options.position('to');
  if (trimPoint === undefined) throw usageError('--to is required.');
  const connection = await app.connectClient();
  // Trimming based on an outdated register could delete entries by mistake.
  await currentRegister(connection.cluster, parseLogId(name));
  if (options.flag('apply')) await assertOneCluster(connection.cluster);
  else await checkPromptly(connection.cluster, assertOneCluster);
  const log = openLog(connection, parseLogId(name));
  const { trimPoint: before } = await log.assertTrimmable(trimPoint);
  const drops = trimPoint > before ? trimPoint - before : 0n;
  if (!options.flag('apply')) {
    app.out.result(
      { logId: name, trimPoint, before, applied: false },
      () =>
        drops === 0n
          ? `Log ${name} is already trimmed to ${before}.`
          : `Would permanently delete ${plural(drops, 'entry')} of log ${name} (${before}–${trimPoint - 1n}). ` +
            'Nothing was changed.',
      drops === 0n ? undefined : sameCommand(app.typed, '--apply'),
    );
    return EXIT.done;
  }
  await confirmApply(
    app,
    connection.config.cluster,
    `${plural(drops, 'entry')} of log ${name} will be permanently deleted.`,
  );
  if (drops > 0n) await awaitArchived(connection.cluster, parseLogId(name), trimPoint);
  const trimmed = await log.trim(trimPoint);
  app.out.result({ logId: name, trimPoint: trimmed.trimPoint, before, applied: true }, () =>
    `Log ${name} now starts at ${trimmed.trimPoint}. ${trimmed.behind === '' ? '' : `Not yet notified: ${trimmed.behind}.`}`.trim(),
  );
  return EXIT.done;
};

/**
 * `log export LOG --loglet ID`: writes the entries of a loglet that the log does not serve, as JSON lines.
 * Without a loglet, it writes the entries that a restore of the cluster has left in the repository.
 */
export const logExportCommand: Command<App, 'log export'> = async (app, [name = ''], options) => {
  const logId = parseLogId(name);
  const loglet = options.has('loglet', 'fromDataDir') ? logletId(options.required('loglet')) : undefined;
  const { cluster } = await app.connect();
  const stopped = await Promise.all(options.texts('fromDataDir').map(app.openDataDir));
  const written: ExportSummary = { entries: 0, missing: [] };
  const { held, lines, advice } =
    loglet === undefined
      ? await openLaterEntries(cluster, logId, written)
      : { ...(await openExport(cluster, { logId, logletId: loglet, stopped }, written)), advice: undefined };
  const file = options.text('out');
  if (file === undefined) for await (const line of lines) await app.out.bytes(line);
  else await app.writeNewText(file, lines);
  if (file !== undefined && loglet === undefined) await recordLaterExport(cluster, logId);
  if (file !== undefined && loglet !== undefined)
    await cluster.exports
      ?.add(loglet, file)
      .catch((error: unknown) =>
        app.reporter.warn(`\`assess\` will not know of this export: ${messageOf(error)}`),
      );
  const exit = written.missing.length > 0 ? EXIT.attention : EXIT.done;
  const next = file === undefined ? undefined : appendCommand(logId, file);
  const isMissing = next !== undefined && loglet === undefined && !(await cluster.metaStore.get(logId));
  const message = listOf(
    loglet === undefined
      ? `Log ${name}: the lost cluster had backed up ${intervals([held])} after the restored moment.`
      : `Log ${name}, ${holdingText(held)}.`,
    `${file === undefined ? 'Printed' : `Written to ${file}`}: ${plural(written.entries, 'entry')}, ` +
      'every checksum verified.',
    written.missing.length > 0 && `None of the sources that were read has ${intervals(written.missing)}.`,
    isMissing &&
      `The restored cluster lacks this log. Create it first: \`${nextCommand('log create', logId)}\``,
    next !== undefined && `To append them at the end of the log: \`${next}\``,
  ).join('\n');
  if (file === undefined) app.reporter.note(message);
  else app.out.result({ logId: name, ...held, ...written, file, next }, () => message, advice);
  return exit;
};

/** `log dismiss LOG`: records that the entries of loglets outside the chain have been dealt with. */
export const logDismissCommand: Command<App, 'log dismiss'> = async (app, [name = ''], options) => {
  const logId = parseLogId(name);
  const connection = await app.connect();
  const id = options.parsed('loglet', 'a loglet', logletId);
  const plan = await planDismiss(connection.cluster, { logId, logletId: id });
  const exported = await connection.cluster.exports?.list();
  const unsaved = plan.loglets.find((one) => !exported?.has(one.logletId));
  const kind = unsaved ? { ...dismissKind, next: () => exportCommand(logId, unsaved.logletId) } : dismissKind;
  return finishPlan(app, connection, { plan, kind }, options);
};

const NEWLINE = 0x0a;

/** Puts one payload on each line of a single buffer, because a write costs more than reading a small entry. */
function formatLines(entries: readonly Entry[], withPositions: boolean): Buffer {
  const lines = entries.map(({ position, payload }) =>
    withPositions ? Buffer.concat([Buffer.from(`${position}\t`), payload]) : payload,
  );
  const text = Buffer.allocUnsafe(sumBy(lines, ({ length }) => length + 1));
  let at = 0;
  for (const line of lines) {
    text.set(line, at);
    at = text.writeUInt8(NEWLINE, at + line.length);
  }
  return text;
}
