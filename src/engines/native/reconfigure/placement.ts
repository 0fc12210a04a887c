import { z } from 'zod';
import {
  durabilitySchema,
  type Frozen,
  logletKindSchema,
  nodesetSchema,
} from '../../../core/codec/common.ts';
import type { Segment } from '../../../core/native/chain.ts';
import { LOGLET_TRAITS } from '../../../core/native/logletKinds.ts';
import { nodesetText } from '../../../core/native/reconstruct/text.ts';
import { names, plural } from '../../../core/text.ts';

/** The kind and the stores of a loglet, as plans and results show it. */
export const placementSchema = z.strictObject({
  /** Absent for a native loglet. */
  logletKind: logletKindSchema.exactOptional(),
  stripes: z.number().int().min(1).exactOptional(),
  nodeset: nodesetSchema,
  durability: durabilitySchema,
});
export type Placement = Frozen<z.infer<typeof placementSchema>>;

export function toPlacement(
  loglet: Pick<Segment, 'kind' | 'nodeset' | 'durability' | 'sequencer'>,
): Placement {
  const { kind, nodeset, durability } = loglet;
  const stripes = loglet.sequencer?.stripes?.length;
  return {
    ...(kind !== 'native' && kind !== 'archive' && { logletKind: kind }),
    ...(stripes !== undefined && { stripes }),
    nodeset,
    durability,
  };
}

/** Formats a placement to follow the word "on", such as `s1,s2,s3 (majority), in 4 stripes`. */
export function placementText({ logletKind, stripes, nodeset, durability }: Placement): string {
  const { host } = LOGLET_TRAITS[logletKind ?? 'native'];
  if (host !== undefined) return `the ${host} ensemble ${names(nodeset.map(({ serverId }) => serverId))}`;
  const where = nodesetText(nodeset, durability);
  return stripes === undefined ? where : `${where}, in ${plural(stripes, 'stripe')}`;
}
