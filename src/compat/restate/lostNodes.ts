import type { Options } from '../../cli/options.ts';
import { hasConsent } from '../../core/consent.ts';
import type { RestateLogPlan } from '../../core/restate/rebuild/rebuildPlan.ts';
import { toServerId } from '../../core/restate/values.ts';
import { type EndLogState, observeEnd } from '../../engines/restate/observe/logEnd.ts';
import { rebuildMetastoreCommand } from '../../verbs/rebuild-metastore/command.ts';
import type { RegistersPlan } from '../../verbs/rebuild-metastore/restate/schema.ts';
import { ignoreFlags } from '../ignoredFlags.ts';
import { mapDocuments, type Wrapper } from '../wrapper.ts';

type Sealing = 'seal' | 'reconfigure';

const REPLACEMENT = '`vlog-dr rebuild-metastore --without-silent`';

/**
 * `--lost` and `--accept-loss` of `seal` and `reconfigure` on Restate. If the log cannot be sealed without
 * giving up nodes, the command becomes the rebuild that gives them up for all logs. That plan asks for the
 * same consents.
 */
export const withLostNodes: Wrapper<Sealing> = (current) => async (app, args, options) => {
  const [log = ''] = args;
  if ((await app.anyConfig()).driver !== 'restate')
    return await current(app, args, ignoreFlags(app, options, ['lost'], 'it applies only to Restate'));
  const connection = await app.connectAny();
  if (connection.engine !== 'restate' || args.length !== 1 || !/^\d{1,9}$/.test(log))
    return await current(app, args, options);
  const shared = { ...app, connectAny: async () => connection };
  const state = await observeEnd(connection, Number(log));
  // As before, these commands refuse to run while the metadata store is down. They must not rebuild it
  // unasked.
  if (state.end.majority !== 'no' || state.store.state !== 'serves') {
    const why = `no node is given up here; ${REPLACEMENT} does that`;
    const rest = ignoreFlags(app, avoidLostNodes(options, state), ['lost', 'acceptLoss'], why);
    return await current(shared, args, rest);
  }
  app.reporter.warn(`Giving up nodes for a single log is deprecated: running ${REPLACEMENT} instead.`);
  const adding = mapDocuments(shared, (plan: RegistersPlan) => addForced(plan, state));
  const rebuild = options.forCommand('rebuild-metastore').with({ withoutSilent: true, backup: true });
  return await rebuildMetastoreCommand(adding, [], rebuild);
};

/** A node that was declared lost gets no part in the new segment, even if it still answers. */
function avoidLostNodes(options: Options<Sealing>, { nodes, answering }: EndLogState): Options<Sealing> {
  const lost = options.list('lost');
  const live = nodes.filter(({ id }) => answering.has(id));
  const others = live.filter(({ id, name }) => !lost.includes(name) && !lost.includes(toServerId(id)));
  if (others.length === live.length || options.forCommand('reconfigure').has('servers')) return options;
  const usable = others.filter(
    ({ roles, storageState }) => roles.includes('log-server') && storageState === 'read-write',
  );
  return options.with({ servers: usable.map(({ name }) => name) });
}

/** `forced` says which nodes are given up, where each affected log ends, and which records may be lost. */
function addForced(plan: RegistersPlan, { logId: id, nodes, last }: EndLogState): object {
  const logId = String(id);
  const describeEnd = ({ loss, segments }: RestateLogPlan) => {
    const possiblyLost = [...loss.lost, ...loss.possiblyLost];
    const cut = possiblyLost.find(({ to }) => to === undefined)?.from;
    return { tail: cut ?? segments.at(-1)?.start ?? last.base, possiblyLost };
  };
  const own = plan.logs.find((log) => log.logId === logId);
  const affected = plan.logs.filter((log) => log !== own && hasConsent(plan.needs, 'accept-loss', log.logId));
  const forced = {
    lost: nodes
      .filter(({ name }) => hasConsent(plan.given, 'lost', name))
      .map((node) => ({ id: toServerId(node.id), name: node.name })),
    ...(own && describeEnd(own)),
    otherLogs: affected.map((log) => ({ logId: log.logId, ...describeEnd(log) })),
  };
  return { ...plan, logId, forced };
}
