import { DrError } from '../core/errors.ts';
import { type ClusterId, clusterId } from '../core/ids.ts';
import { createObject, type SnapshotWriter } from './documents.ts';
import { listFolders } from './folders.ts';
import {
  CLUSTERS_PREFIX,
  configKey,
  configPrefix,
  decodeSigned,
  encodeDocument,
  REPOSITORY_KEY,
  repositoryIdentitySchema,
  savedConfigSchema,
  withDigest,
} from './native/snapshots/format.ts';
import type { SnapshotStore } from './native/snapshots/read.ts';
import { type Repository, readObject } from './repository.ts';
import { isSigned } from './signed/keyless.ts';

/** Returns the id by which chains refer to the repository, or `undefined` if it has none yet. */
export async function repositoryIdentity(repository: Repository): Promise<string | undefined> {
  const found = await readObject(repository, REPOSITORY_KEY, decodeIdentity);
  return found === undefined ? await assertUnsigned(repository) : identityIn(repository, found);
}

/** Gives the repository an id unless it has one. Among concurrent callers, one wins and all return its id. */
export async function ensureRepositoryIdentity(
  repository: Repository,
  { repositoryId, now }: { repositoryId: string; now: number },
): Promise<string> {
  const held = await repositoryIdentity(repository);
  if (held !== undefined) return held;
  const document = withDigest({ schemaVersion: 1, kind: 'repository', repositoryId, createdAt: now });
  const created = await createObject(repository, REPOSITORY_KEY, encodeDocument(document));
  return created.outcome === 'created' ? repositoryId : identityIn(repository, decodeIdentity(created.bytes));
}

export function decodeIdentity(bytes: Uint8Array) {
  return decodeSigned(repositoryIdentitySchema, bytes);
}

function identityIn({ url }: Repository, found: ReturnType<typeof decodeIdentity>): string {
  if (found.ok) return found.value.repositoryId;
  throw new DrError('E_BAD_SNAPSHOT', {
    message:
      `Cannot read ${REPOSITORY_KEY} in ${url}. ` +
      `${found.problem} Cannot confirm that this is the repository that the cluster uses.`,
  });
}

/** Without a key, a signed repository looks unused. This check prevents starting a second history in it. */
async function assertUnsigned(repository: Repository): Promise<undefined> {
  if (repository.signed !== undefined) return undefined;
  for await (const _ of repository.list(`${REPOSITORY_KEY}.`)) throw isSigned(repository);
  return undefined;
}

export interface SavedConfig {
  readonly text: string;
  readonly savedAt: number;
}

/** Saves the cluster's configuration, unless the newest saved one is identical. */
export async function saveConfig(writer: SnapshotWriter, text: string): Promise<'saved' | 'there'> {
  const newest = await loadConfig(writer);
  if (newest?.text === text) return 'there';
  const document = withDigest({
    schemaVersion: 1,
    kind: 'config',
    clusterId: writer.clusterId,
    // The last save must sort last, even if an earlier writer's clock was ahead.
    savedAt: Math.max(writer.clock.now(), (newest?.savedAt ?? 0) + 1),
    text,
  });
  const key = configKey(writer.clusterId, document.digest);
  await createObject(writer.repository, key, encodeDocument(document));
  return 'saved';
}

/**
 * Lists the clusters that have objects in the repository, for an operator who has lost everything but its
 * address.
 */
export async function clustersIn(repository: Repository): Promise<ClusterId[]> {
  const ids = await listFolders(repository, CLUSTERS_PREFIX, (key) => key.split('/')[1]);
  return ids.map(clusterId);
}

/** Damaged configurations are skipped. No prune deletes a configuration. */
async function listConfigs({ repository, clusterId }: SnapshotStore): Promise<SavedConfig[]> {
  const configs: SavedConfig[] = [];
  for await (const key of repository.list(configPrefix(clusterId))) {
    const found = await readObject(repository, key, (bytes) => decodeSigned(savedConfigSchema, bytes));
    if (found?.ok) configs.push({ text: found.value.text, savedAt: found.value.savedAt });
  }
  return configs.sort((a, b) => a.savedAt - b.savedAt);
}

export async function loadConfig(store: SnapshotStore): Promise<SavedConfig | undefined> {
  return (await listConfigs(store)).at(-1);
}

/** The first backup of a cluster saves its configuration. */
export async function findFirstBackupTime(store: SnapshotStore): Promise<number | undefined> {
  return (await listConfigs(store))[0]?.savedAt;
}
