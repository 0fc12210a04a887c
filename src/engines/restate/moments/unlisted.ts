import { z } from 'zod';
import { decodeJson } from '../../../core/codec/chain.ts';
import { attempt, isPortError } from '../../../core/errors.ts';
import { listed, type Repository } from '../../../repository/repository.ts';
import { readOrigin, writeOrigin } from '../../../repository/restate/bases/origins.ts';
import { readPromotion, writePromotion } from '../../../repository/restate/bases/promotions.ts';
import { withMethods } from '../../../system/ports.ts';
import type { RestateContext } from '../context.ts';

/**
 * A restored cluster is *unlisted* if the repository knows nothing of it: it is a copy, or it was restored
 * with keys that may only read the repository. The restore then describes it in its snapshot destination. A
 * cluster that is not a copy also leaves its origin there, until a backup moves that origin into the
 * repository.
 */

const PREFIX = 'vlog-dr/restored/';
const ORIGIN_KEY = /^restate-bases\/\d+\/origin\.json$/;

const unlistedSchema = z.object({
  schemaVersion: z.literal(1),
  addresses: z.array(z.string()),
  role: z.string().optional(),
});

export async function writeUnlisted(
  destination: Repository,
  fingerprint: bigint,
  addresses: readonly string[],
  role?: 'standby',
): Promise<void> {
  const document = JSON.stringify({ schemaVersion: 1, addresses, role });
  await destination.put(`${PREFIX}${fingerprint}.json`, Buffer.from(document));
}

/**
 * Returns the addresses of an unlisted cluster's nodes, or `undefined` if the destination does not describe
 * it.
 */
export async function readUnlisted(
  destination: Repository,
  fingerprint: bigint,
): Promise<readonly string[] | undefined> {
  return (await readDescription(destination, fingerprint))?.addresses;
}

export async function wasSeededAsStandby(destination: Repository, fingerprint: bigint): Promise<boolean> {
  return (await readDescription(destination, fingerprint))?.role === 'standby';
}

async function readDescription(destination: Repository, fingerprint: bigint) {
  const bytes = await destination.get(`${PREFIX}${fingerprint}.json`);
  const decoded = bytes && decodeJson(unlistedSchema, new TextDecoder().decode(bytes));
  return decoded?.ok ? decoded.value : undefined;
}

export function listUnlisted(destination: Repository): Promise<bigint[]> {
  return listed(destination, PREFIX, (key) => {
    const digits = /\/(\d{1,20})\.json$/.exec(key)?.[1];
    return digits === undefined ? undefined : BigInt(digits);
  });
}

/** Copies the origins that restores have left in the destination into the repository. Idempotent. */
export async function publishOrigins(destination: Repository, repository: Repository): Promise<void> {
  for (const fingerprint of await listUnlisted(destination)) {
    const origin = await readOrigin(destination, fingerprint);
    if (origin === undefined) continue;
    const { schemaVersion: _version, kind: _kind, digest: _digest, ...fields } = origin;
    await writeOrigin(repository, fields);
    const promotion = await readPromotion(destination, origin.replaces);
    if (promotion !== undefined) await writePromotion(repository, promotion);
  }
}

type Stores = Pick<RestateContext, 'backups' | 'partitionSnapshots'>;

/** Lets every reader of the backups see the origins that are still waiting in the destination. */
export function withUnlistedClusters<T extends Stores>(context: T): T {
  return withOriginsFrom(context, context.partitionSnapshots);
}

/** The same view for reports, which must work after the loss of the destination. They try it until it fails. */
export function withReachableClusters<T extends Stores>(context: T): T {
  const { partitionSnapshots: destination } = context;
  if (destination === undefined) return context;
  let hasFailed = false;
  return withOriginsFrom(context, {
    async get(key) {
      const found = hasFailed ? undefined : await attempt(() => destination.get(key));
      if (!isPortError(found)) return found;
      hasFailed = true;
      return undefined;
    },
  });
}

function withOriginsFrom<T extends Stores>(context: T, destination: Pick<Repository, 'get'> | undefined): T {
  const { backups } = context;
  if (backups === undefined || destination === undefined) return context;
  const { repository } = backups;
  // An origin never changes, and a restore follows the origins many times. An absent one may still appear.
  const origins = new Map<string, Uint8Array>();
  const getOrigin = async (key: string): Promise<Uint8Array | undefined> => {
    const bytes = origins.get(key) ?? (await repository.get(key));
    if (bytes !== undefined) origins.set(key, bytes);
    return bytes ?? (await destination.get(key));
  };
  const view = withMethods(repository, {
    get: (key) => (ORIGIN_KEY.test(key) ? getOrigin(key) : repository.get(key)),
  });
  return { ...context, backups: withMethods(backups, { repository: view }) };
}
