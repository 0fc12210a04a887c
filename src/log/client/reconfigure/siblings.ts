import type { ServerId, StoreId } from '../../../core/ids.ts';
import { type Chain, lastSegment } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import type { LogletState, LogTrim } from '../../../core/native/logletState.ts';
import { listSettledLoglets } from '../../../core/native/settledLoglets.ts';
import { judgeStores, type SiblingCheck, type StoreReport } from '../../../core/native/siblingCheck.ts';
import { askEach } from '../../askAll.ts';
import type { Copy } from '../../loglets/stores.ts';
import type { LogServer } from '../../logServer.ts';
import type { LogContext } from '../context.ts';
import { showsUnsealed } from '../finality.ts';

interface SiblingCheckInput {
  readonly chain: Chain;
  /** The stores that are reachable. */
  readonly reachable: Descriptor['stores'];
  /** The copies of the last loglet, as they were before this client sealed them. */
  readonly lastCopies: readonly Copy[];
  /** A recovery has just ended the last loglet, with a proof or with the operator's consent. */
  readonly isEndDecided: boolean;
}

interface CheckedStores extends SiblingCheck {
  /** The servers that were asked, and that have no record of the log yet. */
  readonly unaware: readonly ServerId[];
}

/**
 * Checks whether the register could be an old copy, that is, whether the log has already continued in a
 * loglet that the chain lacks. Unreachable servers never block a reconfiguration. They are left out of
 * `stores`, and a later rebuild takes that into account (`core/native/reconstruct/hiddenSiblings.ts`).
 */
export async function checkSiblings(ctx: LogContext, input: SiblingCheckInput): Promise<CheckedStores> {
  const { chain, reachable, lastCopies } = input;
  const last = lastSegment(chain);
  // A loglet that is open on a commit quorum was never sealed and has no successor. The stores that were
  // checked when it was provisioned therefore need no new check.
  const hasNoSuccessor = input.isEndDecided || showsUnsealed(last, lastCopies);
  const inherited = hasNoSuccessor ? (lastCopies[0]?.state.descriptor.stores ?? last.nodeset) : [];
  const known = new Set(inherited.map(({ storeId }) => storeId));
  const toAsk = reachable.filter(({ storeId }) => !known.has(storeId)).map(({ serverId }) => serverId);
  const reports = await readOutsiders(ctx, chain, toAsk);
  const unaware = reports.flatMap(({ serverId, trim }) => (trim === undefined ? serverId : []));
  return { ...judgeStores(chain, inherited, reports), unaware };
}

/** Asks these servers for the loglets that the chain lacks. Servers without a complete reply are left out. */
export async function readOutsiders(
  { logServers }: LogContext,
  chain: Chain,
  servers: Iterable<ServerId>,
): Promise<StoreReport[]> {
  const replies = await askEach(logServers, servers, (server) => listOutsiders(server, chain));
  return replies.flatMap((reply) => (reply.kind === 'yes' ? (reply.value ?? []) : []));
}

/** Returns `undefined` if the inventory was cut short. */
async function listOutsiders(server: LogServer, chain: Chain): Promise<StoreReport | undefined> {
  const inChain = new Set(chain.segments.map(({ logletId }) => logletId));
  const outsiders: LogletState[] = [];
  let storeId: StoreId | undefined;
  let trim: LogTrim | undefined;
  let isDamaged = false;
  let isComplete = false;
  for await (const item of server.inventory({ logId: chain.logId, except: listSettledLoglets(chain) })) {
    if (item.item === 'server') storeId = item.status.storeId;
    if (item.item === 'log') trim = item.trim;
    if (item.item === 'damaged' && !inChain.has(item.logletId)) isDamaged = true;
    if (item.item === 'loglet' && !inChain.has(item.state.descriptor.logletId)) outsiders.push(item.state);
    if (item.item === 'end') isComplete = true;
  }
  if (storeId === undefined || !isComplete) return undefined;
  return { serverId: server.serverId, storeId, outsiders, trim, isDamaged };
}
