import type { Command } from '../../cli/app.ts';
import { encodeDifference, formatDifferences } from '../../cli/valueText.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { ignorePortError, usageError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { describeChange } from '../../core/restate/objects/objectSchemas.ts';
import { diffObjects, labelObject, listObjects } from '../../core/restate/objects/objectState.ts';
import { hasCriteria, matchesCriteria, mayBeDamage } from '../../core/restate/objects/stateRepair.ts';
import { listOf, plural } from '../../core/text.ts';
import { requireRestate } from '../../engines/clusters/connection.ts';
import type { ClusterView } from '../../engines/restate/archive/clusterWatch.ts';
import { AdminClient } from '../../engines/restate/history/adminClient.ts';
import { findChanges } from '../../engines/restate/history/changes.ts';
import { viewCluster } from '../../engines/restate/history/laterRecords.ts';
import { openMoment } from '../../engines/restate/history/pastMoment.ts';
import { matchSelection } from '../../engines/restate/history/serviceState.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { resolveMomentFlag } from '../../engines/restate/moments/relativeTime.ts';
import type { App } from '../shared/app.ts';
import { compareObjects } from '../shared/objectComparison.ts';
import { selectObjects } from '../shared/objectOptions.ts';
import { formatPeriods, parseDeployments } from '../shared/objectPeriods.ts';

export const diffCommand: Command<App, 'history diff'> = async (app, _, options) => {
  const selected = await selectObjects(app, options);
  const { service } = selected;
  const typed = { handlers: options.texts('handler'), ...parseDeployments(options.texts('deployment')) };
  const [fromText, toText] = [options.required('from'), options.text('to')];
  const connection = await followReplacements(requireRestate(await app.connectAny(), '`history`'));
  const open = (wanted: string) => openMoment(app, connection, { wanted, nearestProven: false });
  const from = await resolveMomentFlag(connection, '--from', fromText);
  const to = toText && (await resolveMomentFlag(connection, '--to', toText));
  // Two past moments can be compared without the cluster, which then only supplies records that are not
  // archived.
  let view: ClusterView | undefined;
  if (to === undefined) view = await viewCluster(connection);
  else if (hasCriteria(typed)) view = await ignorePortError(() => viewCluster(connection));
  const earlier = await open(from);
  const later = to === undefined ? undefined : await open(to);
  const [fromAt, toAt] = [earlier.selection.at, later?.selection.at];
  if (toAt !== undefined && toAt < fromAt) throw usageError('--to must not be earlier than --from.');
  const admin = later?.admin ?? (await AdminClient.open(connection.cluster));
  const fingerprint =
    view && !later ? view.nodes.fingerprint : BigInt((later ?? earlier).selection.source.fingerprint);
  const isFiltered = hasCriteria(typed);
  const { before, after, replayed, criteria, periods, ...comparison } = await compareObjects({
    selected,
    criteria: typed,
    earlier: earlier.admin,
    later: admin,
    findChanges: isFiltered
      ? (selection, states) =>
          findChanges(connection, earlier, {
            service,
            states,
            isTracked: matchSelection(selection),
            fingerprint,
            view,
            until: toAt,
          })
      : undefined,
  });
  const differences = diffObjects(before, after);
  const listed = differences.flatMap((difference) => {
    const change = replayed
      .get(labelObject(difference.id))
      ?.changes.find((one) => matchesCriteria(one, criteria));
    return !isFiltered || change !== undefined ? [{ ...difference, change }] : [];
  });
  const unattributed = [...replayed.values()]
    .filter(({ changes }) =>
      changes.some((one) => mayBeDamage(one, criteria) && !matchesCriteria(one, criteria)),
    )
    .map(({ id }) => id);
  const problems = listOf(
    ...comparison.problems,
    unattributed.length > 0 &&
      `The records do not show which deployment made some changes of these objects: ${listObjects(unattributed)}.`,
  );
  const compared = new Set([...before.keys(), ...after.keys()]).size;
  const objects = listed.map(({ change, ...difference }) => ({
    ...encodeDifference(difference),
    ...(change && { change: describeChange(change) }),
  }));
  const firstAt = listed.reduce((first, { change }) => Math.min(first, change?.at ?? Infinity), Infinity);
  const range = `${formatTime(fromAt)} and ${toAt === undefined ? 'now' : formatTime(toAt)}`;
  app.out.result({ service, from: fromAt, to: toAt ?? null, compared, objects, periods, problems }, () =>
    listOf(
      listed.length > 0 && `${formatDifferences(listed, ['FROM', 'TO'], app.out)}\n`,
      periods.length > 0 && `${formatPeriods(periods, app.out)}\n`,
      `${differences.length} of ${plural(compared, 'object')} of ${service} changed between ${range}.`,
      isFiltered && `The given handlers and deployments wrote to ${listed.length} of them.`,
      firstAt < Infinity && `The first of these writes was at ${formatTime(firstAt)}.`,
      ...problems.map((problem) => `ATTENTION: ${problem}`),
    ).join('\n'),
  );
  return problems.length > 0 ? EXIT.attention : EXIT.done;
};
