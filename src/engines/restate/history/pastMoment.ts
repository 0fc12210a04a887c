import { inlineCommand } from '../../../core/commandLine.ts';
import { grouped } from '../../../core/compare.ts';
import { DrError, refusal } from '../../../core/errors.ts';
import { formatTime } from '../../../core/moment.ts';
import type { ObjectId } from '../../../core/restate/objects/objectState.ts';
import { listObjects } from '../../../core/restate/objects/objectState.ts';
import type { Selection } from '../../../core/restate/objects/selection.ts';
import type { RestateConnection } from '../connection.ts';
import { useMoment } from '../moments/select.ts';
import { IncompatibleProgram } from '../restore/loader.ts';
import { type NodeOpener, type PastNode, preparePastNode } from '../restore/pastNode.ts';
import { AdminClient } from './adminClient.ts';
import { listQueuedEdits } from './serviceState.ts';

/** A past moment that can be queried. */
export interface OpenMoment {
  readonly selection: Selection;
  readonly node: PastNode;
  readonly admin: AdminClient;
  /** The objects whose state on the node lacks an edit that had been requested before the moment. */
  readonly queuedEdits: readonly { readonly service: string; readonly object: ObjectId }[];
}

/** Loads a restore point, an absolute time or `latest` into a temporary node. */
export async function openMoment(
  opener: NodeOpener,
  connection: RestateConnection,
  request: { readonly wanted: string; readonly nearestProven: boolean },
): Promise<OpenMoment> {
  const load = preparePastNode(opener, connection);
  const { selection, node } = await useMoment(connection, request, async (selected) => ({
    selection: selected.selection,
    node: await load(selected.selection),
  })).catch((error: unknown) => {
    throw withOwnHint(error);
  });
  for (const warning of selection.warnings) connection.reporter.warn(warning);
  const admin = connectToPast(node);
  const queuedEdits = await listQueuedEdits(admin);
  for (const [service, own] of grouped(queuedEdits, (one) => one.service))
    connection.reporter.warn(
      `The temporary node has not applied an edit of these objects of ${service}, ` +
        `so their past state may be wrong: ${listObjects(own.map(({ object }) => object))}.`,
    );
  return { selection, node, admin, queuedEdits };
}

/**
 * Throws unless every partition has reached the moment, because a query would otherwise return an earlier
 * state.
 */
export function connectToPast({ cluster, adminUrl, problems }: PastNode): AdminClient {
  if (problems.length === 0) return new AdminClient(cluster, [adminUrl]);
  throw refusal('E_NOT_RESTORABLE', {
    message: `The temporary node did not reach the moment. ${problems.join(' ')}`,
    hint: 'Check that the `restate-server` of this machine is not older than that of the cluster.',
  });
}

/** The original hint proposes a restore of the whole cluster. */
function withOwnHint(error: unknown): unknown {
  if (!(error instanceof DrError && error.code === 'E_NOT_RESTORABLE')) return error;
  if (error instanceof IncompatibleProgram) return error;
  const { problem: message, context } = error;
  const latest = context.latestRestorable;
  const ranges =
    `${inlineCommand('backups list')} and ${inlineCommand('restore-point list')} ` +
    'show the available moments.';
  const hint =
    typeof latest === 'number' ? `Repeat the command with ${formatTime(latest)}. ${ranges}` : ranges;
  return refusal('E_NOT_RESTORABLE', { message, hint, context, cause: error });
}
