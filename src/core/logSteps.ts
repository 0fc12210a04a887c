/**
 * The names of the steps that a plan runs once for each log. Plans and journals store them, so they must not
 * change.
 */

/** A short description of each action, for plans with too many logs to describe each step in full. */
const BRIEFS: Readonly<Record<string, string>> = {
  close: 'close the copies that were left open',
  prepare: 'create a loglet that allows the new policy',
  reconfigure: 'seal the last loglet, and continue in a new one',
  'prove the MetaStore': 'check that the MetaStore accepts writes',
  seal: 'seal the last loglet, and complete its tail',
  complete: 'complete every copy up to the tail',
  'record the loss': 'record in the chain which entries may be missing',
  'write the other side to a file': 'write the other side of the fork to a file',
  'fence the repository': 'fence the repository against delayed writers',
  'seal the other side': 'seal the other side of the fork',
  'set aside': 'seal loglets that are not in the chain',
  install: 'write the chain into the MetaStore',
  snapshot: 'back up the chain, if there is a repository',
  extend: 'install a new last loglet, so that the log accepts appends',
  activate: 'complete the activation of the last loglet',
  verify: 'read everything back',
};

export interface LogStep {
  readonly logId: string;
  readonly segment?: number;
  readonly action: string;
  /** The server whose copy the step completes. */
  readonly server?: string;
}

/** `log orders: seal`, or `log orders, segment 3: complete s1`. */
export function encodeLogStep({ logId, segment, action, server }: LogStep): string {
  const where = segment === undefined ? `log ${logId}` : `log ${logId}, segment ${segment}`;
  return server === undefined ? `${where}: ${action}` : `${where}: ${action} ${server}`;
}

/** Decodes a stored name. Returns `undefined` for a step that is not about one log. */
export function decodeLogStep(name: string): LogStep | undefined {
  const [, logId, segment, rest] = /^log ([^\s,:]+)(?:, segment (\d+))?: (.+)$/.exec(name) ?? [];
  if (logId === undefined || rest === undefined) return undefined;
  if (segment === undefined) return { logId, action: rest };
  const [action = rest, server] = rest.split(' ');
  return { logId, segment: Number(segment), action, ...(server !== undefined && { server }) };
}

export function describeBriefly({ action, server }: LogStep): string {
  return server === undefined ? (BRIEFS[action] ?? action) : `complete the copies on ${server}`;
}
