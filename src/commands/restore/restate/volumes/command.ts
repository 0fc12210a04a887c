import { parseAcceptLoss } from '../../../../cli/acceptLoss.ts';
import type { Options } from '../../../../cli/options.ts';
import type { ExitCode } from '../../../../core/errorCatalogue.ts';
import { ignorePortError } from '../../../../core/errors.ts';
import { NO_PRODUCERS } from '../../../../core/restate/application/producers.ts';
import { listKnownSubscriptions } from '../../../../core/restate/application/subscriptions.ts';
import { hasIngestionApi } from '../../../../core/restate/nodes/compatibility.ts';
import { observeForRestore } from '../../../../engines/restate/backup/pointVolumes.ts';
import { type RestateConnection, requireBackups } from '../../../../engines/restate/connection.ts';
import { restatePoint } from '../../../../engines/restate/moments/points.ts';
import { planSubscriptions, type Records } from '../../../../engines/restate/restore/kafkaOffsets.ts';
import { openLaterRecords } from '../../../../engines/restate/restore/laterRecords.ts';
import { findProducers } from '../../../../engines/restate/restore/producers.ts';
import { readRequirements } from '../../../../engines/restate/restore/requirements.ts';
import { finishPlan } from '../../../../plans/flow.ts';
import { Bases } from '../../../../repository/restate/bases/bases.ts';
import { RecordArchive } from '../../../../repository/restate/records/recordArchive.ts';
import type { RestatePoint } from '../../../../repository/restorePoint.ts';
import type { App } from '../../../shared/app.ts';
import { planRestore, restoreRegistersKind } from './plan.ts';

/** `restore --to POINT` for Restate, onto copies of the nodes' volumes. */
export async function restoreOntoVolumes(
  app: App,
  { connection, wanted }: { readonly connection: RestateConnection; readonly wanted: string },
  options: Options<'restore'>,
): Promise<ExitCode> {
  const found = await restatePoint(connection, wanted);
  const observed = await observeForRestore(connection, found, options.list('lost'));
  const { point, set } = observed;
  const records = await openRecords(connection, point);
  const subscriptions = (await planSubscriptions(set.registers, records, point)) ?? 'unreadable';
  const openLater = () =>
    openLaterRecords(
      requireBackups(connection).backups,
      { source: BigInt(point.cluster.fingerprint) },
      point,
    );
  const plan = planRestore(observed, {
    plannedAt: Math.floor(app.clock.now() / 1_000),
    acceptLoss: parseAcceptLoss(options, 'restore --from volumes'),
    subscriptions,
    ingestion: hasIngestionApi(readRequirements(set))
      ? await findProducers(records, point, listKnownSubscriptions(subscriptions), await openLater())
      : NO_PRODUCERS,
    areProducersStopped: options.flag('producersStopped'),
  });
  return await finishPlan(app, connection, { plan, kind: restoreRegistersKind }, options);
}

/** The data comes from the volumes, so the repository may have no base and no archive for the point. */
async function openRecords(connection: RestateConnection, point: RestatePoint): Promise<Records> {
  const { repository } = requireBackups(connection).backups;
  const fingerprint = BigInt(point.cluster.fingerprint);
  const archive = await ignorePortError(async () => {
    const records = new RecordArchive(repository, fingerprint);
    const history = (await records.summarize()).histories.findLast(({ start }) => start.at <= point.at);
    return history && (await records.open(history.number));
  });
  const bases = new Bases(repository, fingerprint);
  const item = point.base && (await bases.read(bases.refOf(point.base)));
  return item !== undefined && 'base' in item ? { bases, base: item.base, archive } : { archive };
}
