import { z } from 'zod';
import type { Frozen } from '../core/codec/common.ts';

/** A member as the configuration names it. */
export const memberConfigSchema = z.strictObject({
  name: z.string(),
  clientUrl: z.string(),
  peerUrl: z.string(),
  dataDir: z.string().exactOptional(),
  location: z.string().exactOptional(),
  /** The TLS files that the member is started with. The paths are on the member's own machine. */
  tls: z
    .strictObject({
      certFile: z.string(),
      keyFile: z.string(),
      caFile: z.string().exactOptional(),
      peerCertFile: z.string(),
      peerKeyFile: z.string(),
      peerCaFile: z.string().exactOptional(),
    })
    .exactOptional(),
});

export type MemberConfig = Frozen<z.infer<typeof memberConfigSchema>>;
