import { attempt, isPortError } from '../../../core/errors.ts';
import { IDEMPOTENT_SHARDING } from '../../../core/restate/provisioning.ts';
import { NODES } from '../../../core/restate/values.ts';
import { decodeNodes } from '../../../engines/restate/format/decode.ts';
import { patchFeatures, patchNodes } from '../../../engines/restate/format/encode.ts';
import { detectIdempotentSharding } from '../../../engines/restate/observe/invocations.ts';
import { patchRegister } from '../../../engines/restate/registers/patch.ts';
import { retry } from '../../../system/retry.ts';
import type { SavedInput } from './replan.ts';
import type { FeatureCheck } from './schema.ts';

/** Disables the nodes that are marked as disabled in the nodes configuration that this run saved. */
export async function disableLostNodes(input: SavedInput): Promise<void> {
  const planned = (await input.keep.load(input.keptAs)).get(NODES);
  const decoded = planned && decodeNodes(planned.bytes);
  if (planned === undefined || decoded?.ok !== true) throw new Error(`the run has no ${NODES}`);
  const lost = decoded.value.nodes.filter(({ storageState }) => storageState === 'disabled');
  const changes = new Map(lost.map(({ id, storageState }) => [id, { storageState }]));
  await patchRegister(input, NODES, (bytes, version) => patchNodes(bytes, version, changes), planned.version);
}

/** Compares the guessed features with stored invocations. After a correction the nodes must be restarted: they read features only at start. */
export async function checkFeatures(input: SavedInput): Promise<FeatureCheck> {
  const { deps, clock, plan } = input;
  const guessed = plan.guessedFeatures ?? [];
  const detect = () => detectIdempotentSharding(deps.cluster);
  const isSharded = await attempt(() => retry(clock, { forMs: 20_000, everyMs: 500 }, detect));
  if (isPortError(isSharded)) return 'unchecked';
  if (isSharded === undefined) return 'no evidence';
  if (isSharded === guessed.includes(IDEMPOTENT_SHARDING)) return 'confirmed';
  const features = isSharded
    ? [...guessed, IDEMPOTENT_SHARDING]
    : guessed.filter((name) => name !== IDEMPOTENT_SHARDING);
  await patchRegister(input, NODES, (bytes, version) => patchFeatures(bytes, version, features));
  return 'corrected';
}
