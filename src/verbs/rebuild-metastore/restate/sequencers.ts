import { DrError, isPortError } from '../../../core/errors.ts';
import type { RegisterValue } from '../../../core/registerSet.ts';
import type { SequencerLook } from '../../../core/restate/evidence.ts';
import { logletNamed } from '../../../core/restate/loglets.ts';
import { sameSequencers, sequencersToCorrect, withSequencers } from '../../../core/restate/sequencers.ts';
import { CHAINS, type Chains, serverIdOf } from '../../../core/restate/values.ts';
import { decodeChains } from '../../../engines/restate/format/decode.ts';
import { patchChains } from '../../../engines/restate/format/encode.ts';
import { thoseWhoTell } from '../../../engines/restate/look.ts';
import type { KeptInput, RegistersApplyInput } from './again.ts';
import { TRY_AGAIN_MS } from './fill.ts';

/** Other writers, the cluster's controller among them, change the chains too. */
const PATIENCE_MS = 60_000;

/** The version of the chains that nodes must be restarted for; `null`: they have the right ones. */
export async function correctSequencers(input: KeptInput, names: readonly string[]): Promise<number | null> {
  const { parts, keep, keptAs, clock } = input;
  const { registers } = parts.cluster;
  const loglets = new Set(names.map(logletNamed));
  const looks = await askSequencers(input, [...loglets]);
  const written = chainsIn((await keep.load(keptAs)).get(CHAINS));
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    try {
      const current = await registers.get(CHAINS);
      const chains = chainsIn(current);
      const corrections = sequencersToCorrect(chains, looks, loglets);
      // Our own write may be there already, of a run that was killed right after it.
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

/** What every log-server that joined says of each: as soon as the tables serve, and the loglet was asked for. */
async function askSequencers(
  input: RegistersApplyInput,
  loglets: readonly bigint[],
): Promise<readonly SequencerLook[]> {
  const { parts, clock } = input;
  const nodes = input.plan.nodes.flatMap(({ id, address, state }) =>
    id === undefined || state === 'silent' ? [] : [{ id, address }],
  );
  const deadline = clock.now() + PATIENCE_MS;
  for (;;) {
    const asked = await thoseWhoTell(parts.cluster, nodes, loglets);
    const looks = (await parts.cluster.sequencers()) ?? [];
    const told = new Set(looks.map(({ logletId, nodeId }) => `${logletId} ${serverIdOf(nodeId)}`));
    const isWhole = loglets.every((logletId) => asked.every((id) => told.has(`${logletId} ${id}`)));
    if (isWhole || clock.now() > deadline) return looks;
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
