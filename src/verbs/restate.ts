import type { App } from '../cli/app.ts';
import { type Options, usageError } from '../cli/options.ts';
import { parseDurability } from '../core/durability.ts';
import { isPortError } from '../core/errors.ts';
import type { EvidenceOptions } from '../core/evidence.ts';
import type { ServerId } from '../core/ids.ts';
import { IDEMPOTENT_SHARDING } from '../core/restate/provisioning.ts';
import type { Replication } from '../core/restate/values.ts';
import type { RestateConnection } from '../engines/connection.ts';
import type { RestateCluster } from '../engines/restate/Cluster.ts';
import type { RestateExtra, RestateParts } from '../engines/restate/observe.ts';
import type { Clock } from '../system/ports.ts';
import type { RegistersConsent } from './rebuild-metastore/restate/consent.ts';

export function restateParts({ config, cluster, hands, backups }: RestateConnection): RestateParts {
  const { name, fingerprint } = config.cluster;
  return {
    ...{ name, cluster, hands },
    ...(fingerprint !== undefined && { fingerprint }),
    ...(backups !== undefined && { backups }),
  };
}

export function restateEvidence(app: App, options: Options): EvidenceOptions {
  return {
    useRepository: options.flag('backup'),
    backups: options.texts('fromBackup'),
    caches: [],
    metaStores: [],
    dataDirs: options.texts('fromDataDir').map(app.absolute),
  };
}

export function restateExtra(evidence: EvidenceOptions, stated: RestateExtra['stated']): RestateExtra {
  const { useRepository, backups, dataDirs } = evidence;
  return { useRepository, backups, dataDirs, stated };
}

/** What the operator states because no evidence of it is left, and when. */
export function statedIn(app: App, options: Options): RestateExtra['stated'] {
  const replication = replicationIn(options);
  const nodes = options.texts('node').map((text) => {
    const [, name, id] = /^([^=]+)=N?([1-9]\d{0,8})$/.exec(text) ?? [];
    if (name === undefined) throw usageError(`--node takes NAME=ID, like n2=2, not ${JSON.stringify(text)}.`);
    return { name, id: Number(id) };
  });
  const plannedAt = Math.floor(app.clock.now() / 1_000);
  const lost = options.texts('lost');
  const features = parseFeatures(options.text('features'));
  const partitions = options.count('partitions', 1);
  if (partitions !== undefined && partitions > MAX_PARTITIONS)
    throw usageError(`--partitions takes at most ${MAX_PARTITIONS}, not ${partitions}.`);
  return {
    nodes,
    plannedAt,
    ...((lost.length > 0 || options.flag('withoutSilent')) && { lost }),
    ...(replication !== undefined && { replication }),
    ...(features !== undefined && { features }),
    ...(partitions !== undefined && { partitions }),
  };
}

/** Restate numbers partitions with 16 bits. */
const MAX_PARTITIONS = 65_535;

function parseFeatures(text: string | undefined): string[] | undefined {
  if (text === undefined) return undefined;
  if (text === 'none') return [];
  if (/^[a-z][a-z0-9-]*(,[a-z][a-z0-9-]*)*$/.test(text)) return [...new Set(text.split(','))];
  throw usageError(
    `--features takes \`none\` or names separated by commas, like ${IDEMPOTENT_SHARDING}, not ${JSON.stringify(text)}.`,
  );
}

/** `{node: 2}`, or `2` for short. */
export function replicationIn(options: Options): Replication | undefined {
  const text = options.text('replication');
  if (text === undefined) return undefined;
  const parsed = parseDurability(/^\d+$/.test(text) ? `{node: ${text}}` : text);
  if (parsed?.kind === 'scopes') return parsed.copies;
  throw usageError(`--replication takes copies by scope, like "{node: 2}", not ${JSON.stringify(text)}.`);
}

export function registersConsent(options: Options): RegistersConsent {
  return {
    acceptLoss: new Set(options.texts('acceptLoss')),
    acceptUnproven: new Set(options.texts('acceptUnproven')),
    lost: new Set(options.texts('lost')),
    oldMetaStoreDestroyed: options.flag('oldMetastoreDestroyed'),
  };
}

/** Tries again while it fails for what may pass, for as long as a person would. */
export async function insist<T>(
  clock: Clock,
  { forMs, everyMs }: { readonly forMs: number; readonly everyMs: number },
  act: () => Promise<T>,
  mayPass: (error: unknown) => boolean = (error) => isPortError(error),
): Promise<T> {
  const deadline = clock.now() + forMs;
  for (;;) {
    try {
      return await act();
    } catch (error) {
      if (!mayPass(error) || clock.now() > deadline) throw error;
      await clock.sleep(everyMs);
    }
  }
}

/** Those whose log-server answers for these loglets: a node may answer, and its log-server not. */
export async function thoseWhoTell(
  cluster: RestateCluster,
  nodes: readonly { readonly id: ServerId; readonly address: string }[],
  loglets: readonly bigint[],
): Promise<ServerId[]> {
  const asked = nodes.map(async ({ id, address }) => {
    try {
      await cluster.copies(address, loglets);
      return [id];
    } catch (error) {
      if (!isPortError(error)) throw error;
      return [];
    }
  });
  return (await Promise.all(asked)).flat();
}
