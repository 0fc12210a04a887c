import type { Options } from '../../cli/options.ts';
import type { CertificateValidity } from '../../core/certificates.ts';
import { ignoreDrError, messageOf } from '../../core/errors.ts';
import type { MetricsLaunch } from '../../engines/clusters/drivers.ts';
import { listCertificateMetrics } from '../../engines/common/follow/metrics.ts';
import type { App } from './app.ts';

const CERTIFICATES_EVERY_MS = 5 * 60_000;

/** Implements `--metrics-port` until the command ends. Returns the URL, or `null` without that option. */
export async function openMetrics(
  app: App,
  options: Options<'backup' | 'standby follow'>,
  source: Pick<MetricsLaunch, 'metrics' | 'isHealthy'>,
): Promise<string | null> {
  const port = options.count('metricsPort');
  if (port === undefined) return null;
  const certificates = await watchCertificates(app);
  const server = await app.serveMetrics({
    ...source,
    metrics: () => [...source.metrics(), ...listCertificateMetrics(certificates(), app.clock.now())],
    host: options.text('metricsHost') ?? '127.0.0.1',
    port,
  });
  app.defer(() => server.stop());
  return server.url;
}

/** Returns a getter that refreshes the certificates in the background, so that no scrape waits for a server. */
async function watchCertificates(app: App): Promise<() => readonly CertificateValidity[]> {
  const config = await app.anyConfig();
  let certificates: readonly CertificateValidity[] = [];
  let readAt = -Infinity;
  const readCurrent = async () =>
    app.certificates((await ignoreDrError(() => config.source?.reread())) ?? config);
  const current = () => {
    if (Math.abs(app.clock.now() - readAt) >= CERTIFICATES_EVERY_MS) {
      readAt = app.clock.now();
      readCurrent().then(
        (read) => {
          certificates = read;
        },
        (error: unknown) => app.reporter.warn(`Could not read the certificates: ${messageOf(error)}`),
      );
    }
    return certificates;
  };
  current();
  return current;
}
