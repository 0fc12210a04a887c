import type { AnyConfig } from '../config/config.ts';
import { messageOf, usageError } from '../core/errors.ts';
import { INPUT_LIMITS } from '../core/limits.ts';
import { waitAtMost } from '../system/hedge.ts';
import { withMethods } from '../system/ports.ts';
import { backOffMs, rest, retry } from '../system/retry.ts';
import type { Cli, Files } from './app.ts';
import type { Options } from './options.ts';

/** The start or end of a problem, as `backup --follow` and `assess --watch` post it to a webhook. */
export interface AlarmMessage {
  readonly event: 'alarm' | 'cleared';
  /** A kind of alarm of `backup --follow`, or the code of a finding. */
  readonly code: string;
  readonly logId: string | null;
  readonly message: string;
}

interface WebhookSender extends Cli, Files {
  anyConfig(): Promise<AnyConfig>;
  ping(url: string, told: { readonly message: object; readonly signal: AbortSignal }): Promise<void>;
}

const RETRYING = { attempts: 5, everyMs: (sleeps: number) => backOffMs({ firstMs: 1_000 }, sleeps) };
/** The queue limit while the webhook is unreachable. Older alarms are no longer useful, and are dropped. */
const MOST_WAITING = 100;
/** The total time for sending the queued alarms when the command ends. */
const LAST_CHANCE_MS = 5_000;

/**
 * Implements `--webhook-file`. Returns a function that queues an alarm without blocking. Alarms are sent in
 * order, in the background. An alarm that cannot be delivered causes a warning, and stops nothing.
 */
export async function openWebhook(
  app: WebhookSender,
  options: Options<'assess' | 'backup' | 'standby follow'>,
  warn: (text: string) => void = app.reporter.warn,
): Promise<(alarm: AlarmMessage) => void> {
  const file = options.text('webhookFile');
  if (file === undefined) return () => {};
  const url = (await app.readText(file, INPUT_LIMITS.secretBytes)).trim();
  // Anyone who knows the URL can post to it, so it is never printed.
  if (!/^https?:\/\/\S+$/.test(url) || !URL.canParse(url))
    throw usageError(`${file} must contain only one http:// or https:// URL.`);
  const { name: cluster } = (await app.anyConfig()).cluster;
  const { clock } = app;
  const waiting: AlarmMessage[] = [];
  const ended = new AbortController();
  const late = new AbortController();
  let sending: Promise<void> | undefined;

  const send = async ({ event, code, logId, message }: AlarmMessage): Promise<void> => {
    const text = `${cluster}: ${event === 'alarm' ? '' : 'resolved: '}${message}`;
    const body = { schemaVersion: 1, cluster, event, code, logId, text, at: clock.now() };
    // When the command ends, the pause is cut short and one last attempt follows.
    const hurried = withMethods(clock, { sleep: (ms) => rest(clock, ms, ended.signal) });
    const post = () => app.ping(url, { message: body, signal: late.signal });
    await retry(hurried, RETRYING, post, () => !ended.signal.aborted).catch((error: unknown) =>
      warn(
        `The webhook did not accept the ${event === 'alarm' ? 'alarm' : 'end of'} ${code}: ` +
          `${messageOf(error)}`,
      ),
    );
  };
  const sendAll = async (): Promise<void> => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) await send(next);
    sending = undefined;
  };

  // Try the queued alarms once more, with a timeout so that an unreachable webhook cannot block the exit.
  app.defer(async () => {
    ended.abort();
    if (sending !== undefined) await waitAtMost(clock, LAST_CHANCE_MS, sending);
    late.abort(new Error('the command was stopped'));
    await sending;
  });
  return (alarm) => {
    waiting.push(alarm);
    if (waiting.length > MOST_WAITING) waiting.shift();
    sending ??= sendAll();
  };
}
