import { asFailure, isFailure } from '../../../core/errors.ts';
import type { OfflineMarker } from '../../../core/restate/evidence.ts';
import { objectToReadmission } from '../../../core/restate/readmission.ts';
import { NODES, toNodeId, toServerId } from '../../../core/restate/values.ts';
import type { NodeControl } from '../../../engines/restate/cluster.ts';
import { decodedOrUndefined, decodeNodes } from '../../../engines/restate/format/decode.ts';
import { patchNodes } from '../../../engines/restate/format/encode.ts';
import { patchRegister } from '../../../engines/restate/registers/patch.ts';
import type { Step } from '../../../plans/steps.ts';
import { outOfDate, type RepairInput } from './nodeSteps.ts';
import type { CopiesState } from './observe.ts';

/** Reads the directories of the named nodes that are marked `data-loss`. The result is keyed by node name. */
export async function readDirectories(
  processControl: NodeControl,
  { nodes }: CopiesState,
  named: readonly string[],
): Promise<NonNullable<CopiesState['directories']>> {
  const marked = nodes.filter(
    ({ id, name, storageState }) =>
      storageState === 'data-loss' && (named.includes(name) || named.includes(toServerId(id))),
  );
  return new Map(
    await Promise.all(
      marked.map(async ({ name }) => [name, await readDirectory(processControl, name)] as const),
    ),
  );
}

/** Returns a sentence if the directory cannot be read. */
async function readDirectory(processControl: NodeControl, name: string): Promise<OfflineMarker | string> {
  const dataDir = processControl.locations.find((node) => node.name === name)?.dataDir;
  if (dataDir === undefined) return 'the configuration has no `dataDir` for it.';
  const marker = await processControl.marker(dataDir, name).catch(asFailure);
  return isFailure(marker) ? marker.message.replace(/\.?$/, '.') : marker;
}

/** Checks the directory again, because the plan may be applied long after it was made. */
export function readmitStep({ id, name }: { readonly id: string; readonly name: string }): Step<RepairInput> {
  return {
    name: `readmit ${id}`,
    describe: `Check again that the directory of ${name} holds the log-store of ${id}, and set its storage state from data-loss to read-write.`,
    run: async (input) => {
      const node = { id: toNodeId(id), name };
      const directory = await readDirectory(input.deps.processControl, name);
      const objection = objectToReadmission(node, directory, BigInt(input.plan.cluster.id));
      if (objection !== undefined) throw outOfDate(objection);
      await patchRegister(input, NODES, (bytes, version) => {
        const { nodes = [] } = decodedOrUndefined({ version, bytes }, decodeNodes) ?? {};
        const state = nodes.find((one) => one.id === node.id)?.storageState;
        // A node that was given up must stay out. `read-write` is the result of an interrupted attempt.
        if (state !== 'data-loss' && state !== 'read-write')
          throw outOfDate(`${name} is now ${state ?? 'removed'}, and no longer marked as data-loss.`);
        return patchNodes(bytes, version, new Map([[node.id, { storageState: 'read-write' }]]));
      });
    },
  };
}
