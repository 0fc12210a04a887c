import { encodeRegister } from '../codec/chain.ts';
import { isPlainWithin, jsonBytes } from '../codec/plainSize.ts';
import { DrError, type Effect } from '../errors.ts';
import type { LogId } from '../ids.ts';
import { metaStoreTraits } from '../metaStoreKinds.ts';
import type { Chain } from './chain.ts';

/** The largest register that a MetaStore accepts. */
export interface RegisterLimit {
  /**
   * `etcd` and `zookeeper` limit the stored value, which may be compact. `http` limits the request, which is
   * always plain JSON.
   */
  readonly of: 'etcd' | 'zookeeper' | 'http';
  readonly bytes: number;
}

/** The size of a register that has reached half of its limit. */
export interface RegisterSize {
  readonly sizeBytes: number;
  readonly limitBytes: number;
  /** True if the register has no room for another segment. Its log must then not be sealed. */
  readonly isFull: boolean;
}

/** The most that one reconfiguration can add to a chain: the largest nodeset, with long names. */
const ROOM_BYTES = 64 * 1024;

/** The space that must be free before a log is sealed. */
export function requiredRoom({ bytes }: RegisterLimit): number {
  return Math.min(ROOM_BYTES, Math.floor(bytes / 4));
}

/**
 * Encodes a register for etcd or ZooKeeper. It stays plain, and readable by earlier releases, up to half of
 * the limit.
 */
export function encodeWithin(limit: RegisterLimit, logId: LogId, chain: Chain): string {
  return encodeRegister(logId, chain, limit.bytes / 2);
}

/**
 * Measures the register that would hold a chain. Returns `undefined` if it takes at most half of the limit.
 */
export function measureRegister(chain: Chain, limit: RegisterLimit | undefined): RegisterSize | undefined {
  if (limit === undefined || isPlainWithin(chain, limit.bytes / 2)) return undefined;
  const sizeBytes =
    limit.of === 'http' ? jsonBytes(chain) : Buffer.byteLength(encodeWithin(limit, chain.logId, chain));
  if (sizeBytes <= limit.bytes / 2) return undefined;
  return { sizeBytes, limitBytes: limit.bytes, isFull: sizeBytes + requiredRoom(limit) > limit.bytes };
}

/** Explains why a chain cannot get another segment, or returns `undefined` if it can. */
export function findRoomProblem(chain: Chain, limit: RegisterLimit | undefined): string | undefined {
  const size = measureRegister(chain, limit);
  if (limit === undefined || size?.isFull !== true) return undefined;
  return (
    `The chain of log ${chain.logId} takes ${size.sizeBytes} bytes. The MetaStore accepts ` +
    `${size.limitBytes} bytes, which leaves no room for another segment. ${describeWaysForward(limit)}`
  );
}

/**
 * Throws `E_CHAIN_TOO_LARGE` unless the chain can get another segment. `effect` describes the state of the
 * log.
 */
export function assertRoom(chain: Chain, limit: RegisterLimit | undefined, effect: Effect): void {
  const problem = findRoomProblem(chain, limit);
  if (problem === undefined) return;
  throw new DrError('E_CHAIN_TOO_LARGE', {
    message: problem,
    effect,
    context: { logId: chain.logId, sizeBytes: measureRegister(chain, limit)?.sizeBytes },
  });
}

/** The error for a register that a MetaStore does not accept. */
export function tooLarge(limit: RegisterLimit, logId: LogId, sizeBytes: number, why: string): DrError {
  return new DrError('E_CHAIN_TOO_LARGE', {
    message:
      `The chain of log ${logId} is too large for ${metaStoreTraits(limit.of).product}: ` +
      `${sizeBytes} bytes (${why}). ${describeWaysForward(limit)} The register was not changed.`,
    context: { logId, sizeBytes },
  });
}

/** The remedies that keep every entry. Trimming also makes room, but it deletes entries. */
export function describeWaysForward({ of }: RegisterLimit): string {
  return of === 'http'
    ? "To keep every entry, use the MetaStore's directory directly (`metaStore.dir`), " +
        'or move to another MetaStore with `vlog-dr rebuild-metastore --into URL`.'
    : `To keep every entry, ${metaStoreTraits(of).limitAdvice}, ` +
        'or move to a `file` MetaStore with `vlog-dr rebuild-metastore --into DIR`.';
}
