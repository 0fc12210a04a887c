import type { Cli, Files } from '../../../cli/app.ts';
import { type Options, replicationIn } from '../../../cli/options.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { usageError } from '../../../core/errors.ts';
import { IDEMPOTENT_SHARDING } from '../../../core/restate/provisioning.ts';
import type { RestateExtra } from '../../../engines/restate/observe/observe.ts';
import type { RegistersConsent } from './consent.ts';

/**
 * Returns the facts that the operator states because no evidence of them survives, and the time of planning.
 */
export function statedIn(app: Cli & Files, options: Options<'rebuild-metastore'>): RestateExtra['stated'] {
  const replication = replicationIn(options);
  const nodes = options.texts('node').map((text) => {
    const [, name, id] = /^([^=]+)=N?([1-9]\d{0,8})$/.exec(text) ?? [];
    if (name === undefined) throw usageError(`--node takes NAME=ID, like n2=2, not ${JSON.stringify(text)}.`);
    return { name, id: Number(id) };
  });
  const plannedAt = Math.floor(app.clock.now() / 1_000);
  const lost = options.texts('lost');
  const takes = `\`none\` or names separated by commas, like ${IDEMPOTENT_SHARDING}`;
  const features = options.parsed('features', takes, (text) => {
    if (text === 'none') return [];
    return /^[a-z][a-z0-9-]*(,[a-z][a-z0-9-]*)*$/.test(text) ? [...new Set(text.split(','))] : undefined;
  });
  const partitions = options.count('partitions', 1);
  if (partitions !== undefined && partitions > MAX_PARTITIONS)
    throw usageError(`--partitions takes at most ${MAX_PARTITIONS}, not ${partitions}.`);
  return {
    nodes,
    plannedAt,
    ...((lost.length > 0 || options.flag('withoutSilent')) && { lost }),
    ...omitUndefined({ replication, features, partitions }),
  };
}

/** Restate numbers partitions with 16 bits. */
const MAX_PARTITIONS = 65_535;

export function registersConsent(options: Options<'rebuild-metastore'>): RegistersConsent {
  return {
    acceptLoss: new Set(options.texts('acceptLoss')),
    acceptUnproven: new Set(options.texts('acceptUnproven')),
    lost: new Set(options.texts('lost')),
    oldMetaStoreDestroyed: options.flag('oldMetastoreDestroyed'),
  };
}
