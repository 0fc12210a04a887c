import type { Command } from '../../cli/app.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { openStandby } from '../../engines/restate/standby/context.ts';
import { type StandbyEvent, StandbyFollower } from '../../engines/restate/standby/follower.ts';
import { isReady, listStandbyMetrics } from '../../engines/restate/standby/metrics.ts';
import type { App } from '../app.ts';
import { openMetrics } from '../metrics.ts';
import { formatEvent } from './text.ts';

const TRIM_EVERY_MS = 3_600_000;

/** `standby follow`: exits with 0 after a promotion, and with 3 if it is stopped while an alarm is active. */
export const followCommand: Command<App, 'standby follow'> = async (app, _, options) => {
  const trimEveryMs = options.duration('trimEvery') ?? TRIM_EVERY_MS;
  const standby = openStandby(await app.connectAny());
  const webhook = await openWebhook(app, options);
  const emit = (event: StandbyEvent): void => {
    app.out.line(event, formatEvent(event));
    if (event.event === 'alarm' || event.event === 'cleared')
      webhook({ ...event, code: event.kind, logId: null });
  };
  const follower = new StandbyFollower(standby, emit);
  const { status } = follower;
  const metrics = await openMetrics(app, options, {
    metrics: () => listStandbyMetrics(status, app.clock.now()),
    isHealthy: () => isReady(status),
  });
  emit({ event: 'started', repository: standby.backups.repository.url, metrics });
  if (standby.partitionSnapshots === undefined)
    app.reporter.warn('Without `partitionSnapshots`, the logs of the standby are never trimmed.');
  await follower.run(app.signal, trimEveryMs);
  const alarms = status.isPromoted ? [] : status.alarms.all().map(({ kind, message }) => ({ kind, message }));
  emit({ event: 'ended', isPromoted: status.isPromoted, alarms });
  return alarms.length === 0 ? EXIT.done : EXIT.attention;
};
