import { z } from 'zod';

export const url = z.string().refine((text) => URL.canParse(text), 'a URL');

export const count = z.number().int().min(1).max(64);

const duration = z.number().int().min(1).max(3_600_000);

export const path = z
  .string()
  .min(1)
  .refine((text) => !text.includes('\0'), 'a path');

export const name = z
  .string()
  .min(1)
  .max(128)
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]*$/, 'letters, digits, dot, dash and underscore');

export const STATE_DIR =
  'The directory for run records, plans and locks. Default: `~/.local/state/vlog-dr/<name>`.';

export const PLAYBOOKS = 'A directory with your own playbooks.';

export const LOCAL_RUN_DIR =
  'A directory of `<name>.json` files. ' +
  'Set it if all the processes run on this machine and vlog-dr may start and stop them.';

export const timeoutsSchema = z.strictObject({
  requestMs: duration
    .exactOptional()
    .describe(
      'The timeout for one request to a server. A transfer of entries may take longer while the server responds. Default: 5000.',
    ),
  appendMs: duration
    .exactOptional()
    .describe('The timeout for one append, including any reconfigurations. Default: 15000.'),
  suspectMs: duration
    .exactOptional()
    .describe('How long a server may be unreachable before a client moves the log off it. Default: 3000.'),
});
