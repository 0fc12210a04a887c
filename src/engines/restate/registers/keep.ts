import { join } from 'node:path';
import { PortError } from '../../../core/errors.ts';
import { registerSetDigest } from '../../../core/registerSet.ts';
import {
  decodeRegisterSet,
  encodeRegisterSet,
  type RegisterSetDocument,
} from '../../../repository/restate/registerSet.ts';
import { createFile, makeDirectory } from '../../../system/durableFile.ts';
import { orDiskError } from '../../../system/files.ts';
import { readBytes } from '../../../system/input.ts';
import type { RegisterKeep } from '../cluster.ts';

/** Saves registers to `<stateDir>/runs/<run>/registers-<digest>.json`, in the format of a backup. */
export function registerKeep(options: {
  readonly stateDir: string;
  readonly owner: Pick<RegisterSetDocument, 'engine' | 'writtenBy'> & { readonly name: string };
}): RegisterKeep {
  const { engine, writtenBy, name } = options.owner;
  return {
    save: async (runId, set) => {
      const digest = registerSetDigest(set).slice(0, 8);
      const file = join(options.stateDir, 'runs', runId, `registers-${digest}.json`);
      const cluster = { name, fingerprint: 0n };
      const document = encodeRegisterSet({ engine, writtenBy, cluster, source: 'store', set, takenAt: 0 });
      await orDiskError(file, async () => {
        await makeDirectory(join(options.stateDir, 'runs', runId));
        await createFile(file, document);
      });
      return file;
    },
    load: async (file) => {
      const bytes = await readBytes(file).catch((cause: unknown) => {
        throw new PortError('notFound', {
          subject: file,
          message: 'the saved registers of this run are missing',
          cause,
        });
      });
      const decoded = decodeRegisterSet(new Uint8Array(bytes));
      if (decoded.ok) return decoded.value.set;
      throw new PortError('corrupt', { subject: file, message: decoded.problem });
    },
  };
}
