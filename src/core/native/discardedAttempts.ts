import type { Chain } from './chain.ts';
import type { LogletState } from './logletState.ts';
import { isSameRestore } from './restorePoint.ts';

/**
 * Whether this is a copy of a first loglet that a restore gave up when it lost a server. That is known only once the
 * register names another attempt. Until then, the restore would create a deleted loglet again, with another
 * descriptor. A closed copy was once in a chain, so it is the evidence of a fork.
 */
export function isDiscardedAttempt(
  { descriptor: { logletId, restored }, close }: Pick<LogletState, 'descriptor' | 'close'>,
  register: Chain | undefined,
): boolean {
  // The copies remain evidence until the rebuild of the register has been verified.
  if (restored === undefined || close !== undefined || register?.frozen === true) return false;
  const installed = register?.segments[0]?.logletId ?? logletId;
  return installed !== logletId && isSameRestore(installed, logletId);
}
