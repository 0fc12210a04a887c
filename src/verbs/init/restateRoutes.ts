import type { Endpoints, Files } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import type { RestateConfig } from '../../config/config.ts';
import { ADDRESS_FORMS, isDialable, normalAddress } from '../../config/restateAddresses.ts';
import type { NodeEvidence } from '../../core/restate/evidence.ts';
import type { RestateCluster } from '../../engines/restate/cluster.ts';
import { cachedNodes } from '../../engines/restate/observe/identity.ts';

type Route = Required<Pick<RestateConfig, 'dial' | 'tls'>>;

/** Accepts `host:port` as an `http` address. The error omits the text, which could contain a password. */
export function parseAddress(text: string, flag: string): string {
  const address = normalAddress(/^(unix:|\w+:\/\/)/.test(text) ? text : `http://${text}`);
  if (isDialable(address)) return address;
  throw usageError(`${flag} takes ${ADDRESS_FORMS}.`);
}

export function parseRoutes(options: Options<'init'>): Route['dial'] {
  return Object.fromEntries(
    options.texts('dial').map((text) => {
      const [, advertised, dialled] = /^([^=]+)=(.+)$/.exec(text) ?? [];
      if (advertised === undefined || dialled === undefined) throw usageError('--dial takes ADVERTISED=URL.');
      return [parseAddress(advertised, '--dial'), parseAddress(dialled, '--dial')];
    }),
  );
}

export function readTlsFiles(app: Files, options: Options<'init'>): Route['tls'] {
  if ((options.text('certFile') === undefined) !== (options.text('keyFile') === undefined))
    throw usageError('--cert-file and --key-file must be given together.');
  return Object.fromEntries(
    (['caFile', 'certFile', 'keyFile'] as const).flatMap((name) =>
      options.texts(name).map((file) => [name, app.absolute(file)]),
    ),
  );
}

/**
 * Observes the cluster. If the node at `address` advertises another address, connections to the advertised address are
 * routed to `address`.
 */
export async function discoverRoutes(
  app: Endpoints,
  address: string,
  route: Route,
): Promise<{ cluster: RestateCluster; observed: readonly NodeEvidence[]; dial: Route['dial'] }> {
  const first = await (await app.openRestate(address, route)).observeNode(address);
  const id = first.answer.kind === 'answered' ? first.answer.ident.node?.id : undefined;
  const listed = normalAddress(cachedNodes(first)?.nodes.find((node) => node.id === id)?.address ?? address);
  const advertised = isDialable(listed) ? listed : address;
  const dial =
    advertised === address ? route.dial : { [advertised]: route.dial[address] ?? address, ...route.dial };
  const cluster = await app.openRestate(advertised, { ...route, dial });
  return { cluster, observed: await cluster.observe(), dial };
}
