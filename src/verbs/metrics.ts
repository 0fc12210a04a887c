import type { Options } from '../cli/options.ts';
import type { MetricsLaunch } from '../engines/drivers.ts';
import type { App } from './app.ts';

/** Implements `--metrics-port` until the command ends. Returns the URL, or `null` without that option. */
export async function openMetrics(
  app: App,
  options: Options<'backup' | 'standby follow'>,
  source: Pick<MetricsLaunch, 'metrics' | 'isHealthy'>,
): Promise<string | null> {
  const port = options.count('metricsPort');
  if (port === undefined) return null;
  const server = await app.serveMetrics({
    ...source,
    host: options.text('metricsHost') ?? '127.0.0.1',
    port,
  });
  app.defer(() => server.stop());
  return server.url;
}
