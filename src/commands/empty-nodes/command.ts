import type { Command } from '../../cli/app.ts';
import { usageError } from '../../core/errors.ts';
import { finishPlan } from '../../plans/flow.ts';
import type { App } from '../shared/app.ts';
import { observeForEmptying } from './observe.ts';
import { emptyNodesKind, planEmptyNodes } from './plan.ts';

/** `empty-nodes`: prepares Restate nodes that hold data for a restore from the repository. */
export const emptyNodesCommand: Command<App, 'empty-nodes'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine !== 'restate')
    throw usageError(
      '`empty-nodes` applies only to Restate. For a native cluster, `vlog-dr guide` prepares the restore.',
    );
  const observed = await observeForEmptying(connection);
  const named = options.list('setAside');
  const unknown = named.find((name) => observed.remains.nodes.every((node) => node.name !== name));
  if (unknown !== undefined) throw usageError(`--set-aside names ${unknown}, but there is no such node.`);
  const plan = planEmptyNodes(observed, new Set(named), new Set(options.list('acceptLoss')));
  return await finishPlan(app, connection, { plan, kind: emptyNodesKind }, options);
};
