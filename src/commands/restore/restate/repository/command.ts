import type { Options } from '../../../../cli/options.ts';
import { canReplaceValues } from '../../../../config/fingerprint.ts';
import { digestOf } from '../../../../core/canonical.ts';
import { omitUndefined } from '../../../../core/compare.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { listRequired } from '../../../../core/restate/application/applicationSettings.ts';
import { NO_PRODUCERS } from '../../../../core/restate/application/producers.ts';
import { hasIngestionApi, involvesRelease17 } from '../../../../core/restate/nodes/compatibility.ts';
import { listEmptyNodes } from '../../../../core/restate/restore/target.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { requireBackups } from '../../../../engines/restate/connection.ts';
import { findReplayedEdits } from '../../../../engines/restate/history/replayedEdits.ts';
import { listOwnLineage } from '../../../../engines/restate/moments/lineage/findBranch.ts';
import { chooseHistory } from '../../../../engines/restate/moments/lineage/replacement.ts';
import { type Selected, selectMoment, useMoment } from '../../../../engines/restate/moments/select.ts';
import { openSource } from '../../../../engines/restate/moments/source.ts';
import { type CopyRequest, resolveMapping } from '../../../../engines/restate/restore/copyMapping.ts';
import { isolateRegisters } from '../../../../engines/restate/restore/copySchema.ts';
import { withDestination } from '../../../../engines/restate/restore/destination.ts';
import { planSubscriptions } from '../../../../engines/restate/restore/kafkaOffsets.ts';
import { openLaterRecords } from '../../../../engines/restate/restore/laterRecords.ts';
import { findClusterSigns, findQuietArchives } from '../../../../engines/restate/restore/oldCluster.ts';
import { findProducers } from '../../../../engines/restate/restore/producers.ts';
import { readRequirements } from '../../../../engines/restate/restore/requirements.ts';
import { readSavedSettings } from '../../../../engines/restate/restore/settings.ts';
import { digestContent, observeTarget } from '../../../../engines/restate/restore/target.ts';
import { describeUnread } from '../../../../engines/restate/restore/unread.ts';
import { listUsedAddresses } from '../../../../engines/restate/restore/usedAddresses.ts';
import { finishPlan } from '../../../../plans/flow.ts';
import type { App } from '../../../shared/app.ts';
import { withChosenHistory } from '../../../shared/selectHistory.ts';
import type { RepositoryJob } from '../../job.ts';
import { describeSearch } from './checks.ts';
import { RestoreTimer } from './measure.ts';
import { planRestoreCluster, restoreClusterKind } from './plan.ts';
import { continueRestore, findUnfinishedRestore } from './unfinished.ts';

/** `restore --to` for Restate, onto empty nodes. */
export async function restoreFromRepository(
  app: App,
  { connection, from, wanted, copy: copyRequest }: RepositoryJob,
  options: Options<'restore'>,
): Promise<ExitCode> {
  const timer = new RestoreTimer(connection);
  const nearestProven = options.flag('nearestProven');
  // `wanted` would not do, because a relative time was made absolute in it.
  const requestDigest = digestOf({
    to: options.required('to'),
    nearestProven,
    copy: copyRequest ?? null,
    ...omitUndefined({ from }),
  });
  const isSaving = options.text('planOut') !== undefined;
  const unfinished = isSaving ? undefined : await findUnfinishedRestore(app, connection, requestDigest);
  if (unfinished !== undefined) return await continueRestore(app, connection, unfinished, options);
  const chosen = await withChosenHistory(app, from, (one) =>
    chooseHistory(connection, { wanted, from: one }),
  );
  const { current, otherCandidates } = chosen.result;
  const watching = new AbortController();
  // The watch takes longer than the rest of the planning, so it starts first.
  const since = copyRequest ? undefined : findQuietArchives(connection, watching.signal);
  const restore = async ({ selection, old }: Selected): Promise<ExitCode> => {
    const cluster = {
      id: connection.fingerprint?.toString() ?? selection.source.fingerprint,
      name: connection.name,
    };
    const copy =
      copyRequest && resolveMapping(old, copyRequest, await findUsedAddresses(current, copyRequest));
    const plannedAt = Math.floor(app.clock.now() / 1_000);
    const content = digestContent({ ...selection, plannedAt, copy });
    const observed = await observeTarget(connection, old, content);
    const empty = observed.nodes.filter(({ state }) => state === 'empty');
    const search = describeSearch({ cluster, source: selection.source }, old, empty);
    const { source } = await openSource(requireBackups(connection).backups, selection.source);
    // A copy has consumer groups of its own.
    const subscriptions = copy
      ? []
      : ((await planSubscriptions(old.registers, source, selection)) ?? 'unreadable');
    const clusters = { source: BigInt(selection.source.fingerprint), configured: current.fingerprint };
    const openLater = () => openLaterRecords(requireBackups(connection).backups, clusters, selection);
    const ingestion =
      copy === undefined && hasIngestionApi(readRequirements(old))
        ? await findProducers(
            source,
            selection,
            subscriptions === 'unreadable' ? [] : subscriptions,
            await openLater(),
            // The cache may still have the files whose chunks are damaged.
            { loadsBase: connection.snapshotCache === undefined },
          )
        : NO_PRODUCERS;
    const settings = await readSavedSettings(connection, selection.source.fingerprint);
    const replayedEdits = involvesRelease17(readRequirements(old), listEmptyNodes(observed))
      ? await findReplayedEdits(source, selection.logs)
      : [];
    const life = copy ? undefined : await findClusterSigns(connection, { ...search, since });
    // A saved plan may be applied with other credentials, and a running cluster's destination is never
    // written.
    const testsWriting = !isSaving && !life?.signs.length;
    const use = { old, isCopy: copy !== undefined, testsWriting };
    const target = await withDestination(connection, observed, use);
    const plan = planRestoreCluster(selection, target, {
      cluster,
      current: current.fingerprint?.toString(),
      plannedAt,
      requestDigest,
      sourceName: old.nodes?.clusterName,
      copy,
      life,
      otherCandidates: copy ? [] : otherCandidates,
      unread: await describeUnread(
        connection,
        String(current.fingerprint ?? cluster.id),
        selection.source.base.at,
      ),
      subscriptions,
      ingestion,
      areProducersStopped: options.flag('producersStopped'),
      replayedEdits,
      acceptOverwrite: options.texts('acceptOverwrite').length > 0,
      requirements: { ...readRequirements(copy ? isolateRegisters(old, copy, plannedAt) : old), settings },
      requiredSettings: copy ? [] : listRequired(settings ?? {}),
      acceptRunning: options.texts('acceptRunning'),
      isSigned: connection.backups?.repository.signed !== undefined,
      readOnlyConfig: (await canReplaceValues(connection.config.file)) ? undefined : connection.config.file,
      acceptUnproven: options.texts('acceptUnproven').length > 0,
    });
    return await finishPlan(
      chosen.app,
      connection,
      { plan, kind: timer.endPlanning(restoreClusterKind) },
      options,
    );
  };
  try {
    // A plan that is only shown or is saved for later must have been checked completely.
    if (options.flag('apply') && !isSaving)
      return await useMoment(current, { wanted, nearestProven }, restore);
    return await restore(await selectMoment(current, wanted, { nearestProven }));
  } finally {
    watching.abort();
    await since;
  }
}

async function findUsedAddresses(
  connection: RestateConnection,
  { deployments, kafkaClusters }: CopyRequest,
): Promise<string[]> {
  if (deployments.length + kafkaClusters.length === 0) return [];
  const { backups } = requireBackups(connection);
  const { addresses, unreadable } = await listUsedAddresses(backups, listOwnLineage(connection));
  for (const key of unreadable)
    connection.reporter.warn(
      `${key} is damaged, so the copy's addresses were not compared with those in it.`,
    );
  return [...addresses];
}
