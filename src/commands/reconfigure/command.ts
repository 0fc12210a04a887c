import type { Command } from '../../cli/app.ts';
import { type Options, replicationIn } from '../../cli/options.ts';
import type { Config } from '../../config/config.ts';
import { logletKindSchema } from '../../core/codec/common.ts';
import { omitUndefined } from '../../core/compare.ts';
import { describeDurability, parseDurability } from '../../core/durability.ts';
import { usageError } from '../../core/errors.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Segment } from '../../core/native/chain.ts';
import { isHosted } from '../../core/native/logletKinds.ts';
import { describeLosses } from '../../core/placement/losses.ts';
import { intolerableNodeset } from '../../core/placement/policy.ts';
import { observeReconfigure, type RequestedChange } from '../../engines/native/reconfigure/observe.ts';
import { toPlacement } from '../../engines/native/reconfigure/placement.ts';
import { endLog } from '../seal/index.ts';
import type { App } from '../shared/app.ts';
import { planForLogs, requireLogNames } from '../shared/severalLogs.ts';
import { matchesRequest } from './draft.ts';
import { planReconfigure, reconfigureKind } from './plan.ts';

/**
 * `reconfigure LOG`: seals the last loglet and continues the log in a new one, on given or chosen servers.
 */
export const reconfigureCommand: Command<App, 'reconfigure'> = async (app, names, options) => {
  const wish = parseRequest(options);
  requireLogNames(names, options);
  const connection = await app.connectAny();
  if (connection.engine === 'restate') {
    if (wish.kind !== undefined) throw usageError('--kind and --stripes apply only to native clusters.');
    options.refuse(['durability'], 'does not apply to Restate: give `--replication`');
    options.refuse(['nodesetSize', 'exclude'], 'does not apply to Restate: give `--servers`');
    const replication = replicationIn(options);
    const servers = options.list('servers');
    const request = { ...(replication && { replication }), ...(servers.length > 0 && { servers }) };
    return endLog(app, connection, names, { command: 'reconfigure', request }, options);
  }
  checkPolicy(wish, connection.config);
  const isAsRequested = (last: Segment) => matchesRequest(toPlacement(last), wish);
  const request = { names, kind: reconfigureKind, isAsRequested };
  return planForLogs(app, connection, request, options, async (cluster, log) => {
    const state = await observeReconfigure(cluster, log, wish);
    return planReconfigure({ cluster: { id: cluster.clusterId, name: cluster.name }, state, wish });
  });
};

const POLICIES = 'all, majority, count:K, spread:zone=Z,copies=K, any-of:a+b,a+c or {zone: Z, node: K}';

function parseRequest(options: Options<'reconfigure'>): RequestedChange {
  const durability = options.parsed('durability', POLICIES, parseDurability);
  const nodesetSize = options.count('nodesetSize', 1);
  const servers = options.servers('servers');
  const exclude = options.servers('exclude');
  const layout = parseLayout(options);
  if (isHosted(layout) && (durability !== undefined || nodesetSize !== undefined))
    throw usageError(
      '--durability and --nodeset-size do not apply to a ZooKeeper loglet, ' +
        'because the ensemble replicates it.',
    );
  return {
    ...layout,
    ...omitUndefined({ durability, nodesetSize }),
    ...(servers.length > 0 && { servers }),
    ...(exclude.length > 0 && { exclude }),
  };
}

/** `--stripes` and `--separate-nodesets` imply `--kind striped`. */
function parseLayout(
  options: Options<'reconfigure'>,
): Pick<RequestedChange, 'kind' | 'stripes' | 'separateNodesets'> {
  const stripes = options.count('stripes', 1);
  const separateNodesets = options.flag('separateNodesets');
  const isStriped = stripes !== undefined || separateNodesets;
  if (options.text('kind') === undefined && !isStriped) return {};
  const parseKind = (text: string) => logletKindSchema.safeParse(text.toLowerCase()).data;
  const kind = options.parsed('kind', 'native, striped or zookeeper', parseKind) ?? 'striped';
  if (isStriped && kind !== 'striped')
    throw usageError('--stripes and --separate-nodesets apply only to --kind striped.');
  if (stripes !== undefined && stripes > LIMITS.stripes)
    throw usageError(`A loglet has at most ${LIMITS.stripes} stripes, not ${stripes}.`);
  return { kind, ...(stripes !== undefined && { stripes }), ...(separateNodesets && { separateNodesets }) };
}

/** A policy given on the command line must tolerate the same failures as the configured policy. */
function checkPolicy({ durability, nodesetSize = 0, servers = [] }: RequestedChange, config: Config): void {
  if (durability === undefined || config.tolerate === undefined) return;
  const size = Math.max(config.nodesetSize, nodesetSize, servers.length);
  const policy = { ...config, durability, nodesetSize: size };
  const found = intolerableNodeset(policy, config.logServers, config.tolerate);
  if (found === undefined) return;
  throw usageError(
    `With the policy ${describeDurability(durability)}, a loglet on ` +
      `${found.nodeset.join(', ')} would not survive the loss of ${describeLosses(found.losses)}, ` +
      'which the configuration requires it to survive.',
  );
}
