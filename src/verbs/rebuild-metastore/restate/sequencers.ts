import { DrError, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { SequencerStatus } from '../../../core/restate/evidence.ts';
import { logletNamed } from '../../../core/restate/loglets.ts';
import { sameSequencers, sequencersToCorrect, withSequencers } from '../../../core/restate/sequencers.ts';
import { CHAINS, type Chains, toServerId } from '../../../core/restate/values.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import { patchChains } from '../../../engines/restate/format/encode.ts';
import { findResponders } from '../../../engines/restate/observe/observeLogs.ts';
import { TRY_AGAIN_MS } from './fill.ts';
import type { RegistersApplyInput, SavedInput } from './replan.ts';

/** How long to keep retrying. Other writers, including the cluster controller, also change the chains. */
const PATIENCE_MS = 60_000;

/**
 * Corrects the guessed sequencers. Returns the version of the chains that the nodes must be restarted to load, or
 * `null` if they already have the right chains.
 */
export async function correctSequencers(input: SavedInput, names: readonly string[]): Promise<number | null> {
  const { deps, keep, keptAs, clock } = input;
  const { registers } = deps.cluster;
  const loglets = new Set(names.map(logletNamed));
  const observed = await askSequencers(input, [...loglets]);
  const written = chainsIn((await keep.load(keptAs)).get(CHAINS));
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    try {
      const current = await registers.get(CHAINS);
      const chains = chainsIn(current);
      const corrections = sequencersToCorrect(chains, observed, loglets);
      // The correction may already be stored, by an earlier run that was killed right after writing it.
      if (current === undefined || corrections.size === 0)
        return sameSequencers(written, chains, loglets) ? null : chains.version;
      const version = current.version + 1;
      const bytes = patchChains(current.bytes, version, withSequencers(chains, corrections));
      await registers.compareAndSet(CHAINS, current.version, { version, bytes });
    } catch (error) {
      if (!isPortError(error, 'unavailable', 'outcomeUnknown') || clock.now() > deadline) throw error;
    }
    await clock.sleep(TRY_AGAIN_MS);
  }
}

/**
 * Asks the joined log-servers for the sequencer of each loglet, and polls until all have reported or the deadline
 * passes. A server reports a loglet only once the tables can be queried and the loglet has been requested.
 */
async function askSequencers(
  input: RegistersApplyInput,
  loglets: readonly bigint[],
): Promise<readonly SequencerStatus[]> {
  const { deps, clock } = input;
  const nodes = input.plan.nodes.flatMap(({ id, address, state }) =>
    id === undefined || state === 'silent' ? [] : [{ id, address }],
  );
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    const asked = await findResponders(deps.cluster, nodes, loglets);
    const observed = (await deps.cluster.sequencers()) ?? [];
    const reported = new Set(observed.map(({ logletId, nodeId }) => `${logletId} ${toServerId(nodeId)}`));
    const isWhole = loglets.every((logletId) => asked.every((id) => reported.has(`${logletId} ${id}`)));
    if (isWhole || clock.now() > deadline) return observed;
    await clock.sleep(TRY_AGAIN_MS);
  }
}

function chainsIn(register: RegisterValue | undefined): Chains {
  const decoded = register && decodeChains(register.bytes);
  if (decoded?.ok === true) return decoded.value;
  throw new DrError('E_REGISTER_TAKEN', {
    message: `The chains that were just written cannot be read: ${decoded?.problem ?? 'they are gone'}. The nodes have joined with them.`,
    context: { key: CHAINS },
  });
}
