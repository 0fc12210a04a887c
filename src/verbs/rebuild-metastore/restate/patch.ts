import { isPortError, PortError } from '../../../core/errors.ts';
import { hold } from '../../../core/restate/inspection.ts';
import { IDEMPOTENT_SHARDING } from '../../../core/restate/provisioning.ts';
import { CHAINS, EPOCH_PREFIX, NODES } from '../../../core/restate/values.ts';
import { decodeChains, decodeNodes } from '../../../engines/restate/format/decode.ts';
import {
  patchChains,
  patchFeatures,
  patchFreeze,
  patchNodes,
} from '../../../engines/restate/format/encode.ts';
import { detectIdempotentSharding } from '../../../engines/restate/invocations.ts';
import { insist } from '../../restate.ts';
import type { KeptInput } from './again.ts';
import type { FeatureCheck } from './schema.ts';
import { rereadEpochs } from './steps.ts';

/** Changes to single registers of a cluster whose nodes run, and write to these registers too. */
type Cluster = Pick<KeptInput, 'parts' | 'clock'>;

const RETRYING = { forMs: 60_000, everyMs: 250 };

async function patchRegister(
  { parts, clock }: Cluster,
  key: string,
  change: (bytes: Uint8Array, version: number) => Uint8Array,
  lowestVersion = 0,
): Promise<void> {
  const { registers } = parts.cluster;
  await insist(clock, RETRYING, async () => {
    const current = await registers.get(key);
    if (current !== undefined) {
      const version = Math.max(current.version + 1, lowestVersion);
      const put = await registers.compareAndSet(key, current.version, {
        version,
        bytes: change(current.bytes, version),
      });
      if (put.outcome === 'installed') return;
    }
    throw new PortError('conflict', {
      subject: `restate ${key}`,
      message: 'it is missing, or nodes keep changing it',
    });
  });
}

/** Disables the nodes that the run's own nodes configuration has disabled. */
export async function disableLostNodes(input: KeptInput): Promise<void> {
  const planned = (await input.keep.load(input.keptAs)).get(NODES);
  const decoded = planned && decodeNodes(planned.bytes);
  if (planned === undefined || decoded?.ok !== true) throw new Error(`the run has no ${NODES}`);
  const lost = decoded.value.nodes.filter(({ storageState }) => storageState === 'disabled');
  const changes = new Map(lost.map(({ id, storageState }) => [id, { storageState }]));
  await patchRegister(input, NODES, (bytes, version) => patchNodes(bytes, version, changes), planned.version);
}

export async function holdLogs(cluster: Cluster, logIds: readonly number[]): Promise<void> {
  await patchRegister(cluster, CHAINS, (bytes, version) => {
    const chains = decodeChains(bytes);
    if (!chains.ok) throw new PortError('corrupt', { subject: `restate ${CHAINS}`, message: chains.problem });
    const held = [...chains.value.logs].filter(([logId]) => logIds.includes(logId));
    return patchChains(bytes, version, new Map(held.map(([logId, segments]) => [logId, hold(segments)])));
  });
}

/** A partition whose election is frozen would never get a leader, so a recovery lifts the freeze and puts it back at the end. */
export async function freezeElections(
  cluster: Cluster,
  frozen: readonly { readonly partitionId: number; readonly reason: string }[],
): Promise<void> {
  for (const { partitionId, reason } of frozen)
    await patchRegister(cluster, `${EPOCH_PREFIX}${partitionId}`, (bytes, version) =>
      patchFreeze(bytes, version, reason),
    );
  await rereadEpochs(cluster.parts.cluster);
}

/** Compares the guessed features with stored invocations. After a correction the nodes must be restarted: they read features only at start. */
export async function checkFeatures(input: KeptInput): Promise<FeatureCheck> {
  const { parts, clock, plan } = input;
  const guessed = plan.guessedFeatures ?? [];
  let isSharded: boolean | undefined;
  try {
    isSharded = await insist(clock, { forMs: 20_000, everyMs: 500 }, () =>
      detectIdempotentSharding(parts.cluster),
    );
  } catch (error) {
    if (!isPortError(error)) throw error;
    return 'unchecked';
  }
  if (isSharded === undefined) return 'no evidence';
  if (isSharded === guessed.includes(IDEMPOTENT_SHARDING)) return 'confirmed';
  const features = isSharded
    ? [...guessed, IDEMPOTENT_SHARDING]
    : guessed.filter((name) => name !== IDEMPOTENT_SHARDING);
  await patchRegister(input, NODES, (bytes, version) => patchFeatures(bytes, version, features));
  return 'corrected';
}
