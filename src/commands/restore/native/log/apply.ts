import { plural } from '../../../../core/text.ts';
import {
  continueLog,
  installArchives,
  readBackSpans,
  recordLoss,
  writeManifest,
} from '../../../../engines/native/restore/installArchives.ts';
import type { Draft } from '../../../../plans/plan.ts';
import { applier, type Procedure } from '../../../../plans/steps.ts';
import type { LogArchive } from '../../../../repository/native/data/logArchive.ts';
import { unpackBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import { stepResult } from '../../../../runs/step.ts';
import type { Applying } from '../../../shared/planTarget.ts';
import { manifestStepSchema, type RestorePlan, restoredStepSchema } from './draft.ts';

interface RestoreInput extends Applying<RestorePlan> {
  readonly archive: LogArchive;
}

/**
 * The loss of the last loglet is recorded before anything depends on its end, so that every client starts the
 * successor there. The log then continues in a new loglet, because only an ended segment can become an
 * archive. The chain names each manifest by its digest, and no other manifest is trusted. A repeated run has
 * the same result, because the chain keeps the earlier changes and each manifest has the same bytes.
 */
export function restoreSteps(
  plan: Draft<RestorePlan>,
): Procedure<RestoreInput, { version: number; extended: boolean }> {
  const { logId, segments, repository } = plan;
  const last = segments.find(({ place }) => place === 'last');
  const manifests = segments.map((segment) => [segment, stepResult(manifestStepSchema)] as const);
  const installed = stepResult(restoredStepSchema);
  return {
    steps: [
      // Readers fetch only data objects. This adds the ones that the plan has read from the archive's batches.
      { inner: [], run: ({ archive }) => unpackBatches(archive, logId) },
      last && {
        name: 'record the loss',
        describe:
          `Record in the chain that segment ${last.index} of log ${logId} ends at ${last.end}, ` +
          'and that any entries acknowledged after that are given up.',
        run: (input) => recordLoss(input, last),
      },
      last && {
        name: 'go on in a new loglet',
        describe: `Continue in a new loglet, starting at ${last.end}.`,
        run: (input) => continueLog(input, last),
      },
      ...manifests.map(([segment, manifest]) =>
        manifest.from<RestoreInput>({
          name: `segment ${segment.index}: write the manifest`,
          summary: 'List the backed-up objects of each segment in a manifest.',
          describe:
            `List the ${plural(segment.objects, 'object')} (${plural(segment.bytes, 'byte')}) of segment ` +
            `${segment.index} in a manifest, unless one exists already.`,
          run: (input) => writeManifest(input, segment),
        }),
      ),
      installed.from({
        name: 'install the archive',
        summary: `Update the chain, so that these segments are read from ${repository.url}.`,
        describe:
          'Update the chain by compare-and-set, so that segment ' +
          `${segments.map(({ index }) => index).join(', ')} of log ${logId} is read from ${repository.url}.`,
        run: (input) =>
          installArchives(
            input,
            new Map(manifests.map(([{ logletId }, { value }]) => [logletId, value.digest])),
          ),
      }),
      {
        name: 'read back',
        summary: false,
        describe: 'Read the first and the last restored entry of each segment through the log.',
        run: readBackSpans,
      },
    ],
    result: () => ({ version: installed.value.version, extended: last !== undefined }),
  };
}

export const applyRestore = applier(restoreSteps);
