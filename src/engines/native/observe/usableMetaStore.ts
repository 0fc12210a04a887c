import { attempt, ignorePortError, isPortError, type PortError, refusal } from '../../../core/errors.ts';
import type { MetaStore } from '../../../log/metaStore.ts';
import { classifyAccessFailure } from '../../../system/accessFailure.ts';

/** Returns the reason if a MetaStore answers, but this machine cannot use it. */
export async function findMetaStoreObstacle(metaStore: MetaStore): Promise<string | undefined> {
  const error = await findReadFailure(metaStore);
  return error && (explainFailure(error) ?? (await findMemberObstacle(metaStore)));
}

async function findReadFailure(metaStore: MetaStore): Promise<PortError | undefined> {
  const error = await attempt(async () => {
    const [first] = await metaStore.list();
    if (first !== undefined) await metaStore.get(first);
  });
  return isPortError(error) ? error : undefined;
}

function explainFailure(error: PortError): string | undefined {
  return classifyAccessFailure(error) === undefined ? undefined : error.message;
}

async function findMemberObstacle(metaStore: MetaStore): Promise<string | undefined> {
  const health = await ignorePortError(() => metaStore.health());
  return health?.members.find(({ obstacle }) => obstacle !== undefined)?.obstacle;
}

/** Refuses `--old-metastore-destroyed` for a rebuild into another MetaStore while the configured one still runs. */
export async function assertDestroyed(configured: MetaStore, into: MetaStore): Promise<void> {
  if (String(configured.description.endpoints) !== String(into.description.endpoints))
    await assertNotServing(configured);
}

export async function assertNotServing(configured: MetaStore): Promise<void> {
  // If a member survives without its majority, each of these requests waits for an election.
  const [logs, error, ofMember] = await Promise.all([
    ignorePortError(() => configured.list()),
    findReadFailure(configured),
    findMemberObstacle(configured),
  ]);
  const obstacle = error && (explainFailure(error) ?? ofMember);
  if (obstacle === undefined && !logs?.length) return;
  const proof =
    obstacle === undefined ? 'It still serves its chains' : `It answers, but cannot be used (${obstacle})`;
  throw refusal('E_SERVER_ALIVE', {
    message: `The configured MetaStore is not destroyed. ${proof}.`,
    hint: 'Stop that MetaStore permanently, and plan again. If it still works, it needs no replacement.',
  });
}
