import type { Cli, Clusters, Command, Endpoints, Files, Servers } from '../../cli/app.ts';
import { openWebhook } from '../../cli/webhook.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { openStandby } from './context.ts';
import { StandbyFollower } from './follower.ts';
import { isReady, listStandbyMetrics } from './metrics.ts';
import type { StandbyEvent } from './schema.ts';
import { formatEvent } from './text.ts';

const TRIM_EVERY_MS = 3_600_000;

/** `standby follow`: exits with 0 after a promotion, and with 3 if it is stopped while an alarm is active. */
export const followCommand: Command<Cli & Files & Clusters & Endpoints & Servers, 'standby follow'> = async (
  app,
  _,
  options,
) => {
  const trimEveryMs = options.duration('trimEvery') ?? TRIM_EVERY_MS;
  const port = options.count('metricsPort');
  const standby = openStandby(await app.connectAny());
  const webhook = await openWebhook(app, options);
  const emit = (event: StandbyEvent): void => {
    app.out.line(event, formatEvent(event));
    if (event.event === 'alarm' || event.event === 'cleared')
      webhook({ ...event, code: event.kind, logId: null });
  };
  const follower = new StandbyFollower(standby, emit);
  const { status } = follower;
  const server =
    port === undefined
      ? undefined
      : await app.serveMetrics({
          host: options.text('metricsHost') ?? '127.0.0.1',
          port,
          metrics: () => listStandbyMetrics(status, app.clock.now()),
          isHealthy: () => isReady(status),
        });
  app.defer(async () => await server?.stop());
  emit({ event: 'started', repository: standby.backups.repository.url, metrics: server?.url ?? null });
  if (standby.partitionSnapshots === undefined)
    app.reporter.warn('Without `partitionSnapshots`, the logs of the standby are never trimmed.');
  await follower.run(app.signal, trimEveryMs);
  const alarms = status.isPromoted ? [] : [...status.alarms.values()];
  emit({ event: 'ended', isPromoted: status.isPromoted, alarms });
  return alarms.length === 0 ? EXIT.done : EXIT.attention;
};
