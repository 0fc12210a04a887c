import { attempt, DrError, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { FeatureCheck } from '../../../core/restate/application/application.ts';
import type { SequencerStatus } from '../../../core/restate/evidence.ts';
import { logletNamed } from '../../../core/restate/logs/loglets.ts';
import { IDEMPOTENT_SHARDING } from '../../../core/restate/rebuild/provisioning.ts';
import { joiningNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import {
  sameSequencers,
  sequencersToCorrect,
  withSequencers,
} from '../../../core/restate/rebuild/sequencers.ts';
import { CHAINS, type Chains, NODES, toServerId } from '../../../core/restate/values.ts';
import { pollUntil, retry, type Schedule } from '../../../system/retry.ts';
import { decodeChains, decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { patchChains, patchFeatures, patchNodes } from '../format/encode.ts';
import type { SavedSet } from '../registers/fill.ts';
import { mayPassWhileFilling, patchRegister, RETRYING } from '../registers/patch.ts';
import { detectIdempotentSharding } from './invocations.ts';
import { findResponders } from './observeLogs.ts';

/**
 * Corrects the guessed sequencers. Returns the version of the chains that the nodes must be restarted to
 * load, or `null` if they already have the right chains.
 */
export async function correctSequencers(input: SavedSet, names: readonly string[]): Promise<number | null> {
  const { cluster, keep, keptAs, clock } = input;
  const { registers } = cluster;
  const loglets = new Set(names.map(logletNamed));
  const observed = await askSequencers(input, [...loglets]);
  const written = chainsIn((await keep.load(keptAs)).get(CHAINS));
  const correct = async (): Promise<number | null | undefined> => {
    const current = await registers.get(CHAINS);
    const chains = chainsIn(current);
    const corrections = sequencersToCorrect(chains, observed, loglets);
    // The correction may already be stored, by an earlier run that was killed right after writing it.
    if (current === undefined || corrections.size === 0)
      return sameSequencers(written, chains, loglets) ? null : chains.version;
    const version = current.version + 1;
    const bytes = patchChains(current.bytes, version, withSequencers(chains, corrections));
    await registers.compareAndSet(CHAINS, current.version, { version, bytes });
    return undefined;
  };
  const tryToCorrect = () => retry(clock, RETRYING, correct, mayPassWhileFilling);
  // After a write, the next round reads the register again to see whether the write won.
  return (
    (await pollUntil(clock, { everyMs: RETRYING.everyMs }, tryToCorrect, (found) => found !== undefined)) ??
    null
  );
}

/**
 * Asks the joined log-servers for the sequencer of each loglet, and polls until all have reported or the
 * deadline passes. A server reports a loglet only once the tables can be queried and the loglet has been
 * requested.
 */
export async function askSequencers(
  input: SavedSet,
  loglets: readonly bigint[],
  schedule: Schedule = RETRYING,
): Promise<readonly SequencerStatus[]> {
  const { cluster, clock } = input;
  const nodes = joiningNodes(input.plan).flatMap(({ id, address }) =>
    id === undefined ? [] : { id, address },
  );
  let observed: readonly SequencerStatus[] = [];
  await pollUntil(clock, schedule, async () => {
    const asked = await findResponders(cluster, nodes, loglets);
    observed = (await cluster.sequencers()) ?? [];
    const reported = new Set(observed.map(({ logletId, nodeId }) => `${logletId} ${toServerId(nodeId)}`));
    return loglets.every((logletId) => asked.every((id) => reported.has(`${logletId} ${id}`)));
  });
  return observed;
}

function chainsIn(register: RegisterValue | undefined): Chains {
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok === true) return decoded.value;
  throw new DrError('E_REGISTER_TAKEN', {
    message:
      `The chains that were just written cannot be read: ${decoded?.problem ?? 'they are gone'}. ` +
      'The nodes have joined with them.',
    context: { key: CHAINS },
  });
}

/** Disables the nodes that are marked as disabled in the nodes configuration that this run saved. */
export async function disableLostNodes(input: SavedSet): Promise<void> {
  const planned = (await input.keep.load(input.keptAs)).get(NODES);
  const decoded = decodedOrUndefined(planned, decodeNodes);
  if (planned === undefined || decoded === undefined) throw new Error(`the run has no ${NODES}`);
  const lost = decoded.nodes.filter(({ storageState }) => storageState === 'disabled');
  const changes = new Map(lost.map(({ id, storageState }) => [id, { storageState }]));
  await patchRegister(input, NODES, (bytes, version) => patchNodes(bytes, version, changes), planned.version);
}

/**
 * Compares the guessed features with stored invocations. After a correction the nodes must be restarted: they
 * read features only at start.
 */
export async function checkFeatures(input: SavedSet): Promise<FeatureCheck> {
  const { cluster, clock, plan } = input;
  const guessed = plan.guessedFeatures ?? [];
  const detect = () => detectIdempotentSharding(cluster);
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
