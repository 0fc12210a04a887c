import { z } from 'zod';
import { clusterIdSchema, digestSchema } from '../../../core/codec/common.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { readUnlessNewer } from '../../repository.ts';
import type { ArchiveLocation } from '../moments/periods.ts';
import { decodeSigned, encodeDocument, withDigest } from '../snapshots/format.ts';

/** The operator's statement that a cluster is production, whichever cluster had its name or its configuration before. */
const declarationSchema = z.strictObject({
  schemaVersion: z.literal(1),
  kind: z.literal('new-start'),
  clusterId: clusterIdSchema,
  digest: digestSchema,
});

const declarationKey = (cluster: ClusterId): string => `clusters/${cluster}/new-start.json`;

export async function recordDeclaration({ repository, clusterId }: ArchiveLocation): Promise<void> {
  const document = withDigest({ schemaVersion: 1, kind: 'new-start', clusterId });
  await repository.put(declarationKey(clusterId), encodeDocument(document));
}

/** A damaged record counts as absent, so the operator is asked again. */
export async function isDeclared({ repository, clusterId }: ArchiveLocation): Promise<boolean> {
  const found = await readUnlessNewer(repository, declarationKey(clusterId), (bytes) =>
    decodeSigned(declarationSchema, bytes),
  );
  return found?.ok === true && found.value.clusterId === clusterId;
}
