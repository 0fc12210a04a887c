import { type Chains, listLoglets } from './values.ts';
import { lastTrimmedLsn } from './workingCopies.ts';

export function listLogletIds(chains: Chains | undefined): bigint[] {
  return listLoglets(chains).map(({ logletId }) => logletId);
}

/** The last trimmed LSN of each log, according to its chain and to these copies of its loglets. */
export function findLastTrimmed(
  { logs }: Chains,
  copies: readonly { readonly logletId: bigint; readonly trimPoint: bigint }[],
): Map<number, bigint> {
  const trimmed = copies.filter(({ trimPoint }) => trimPoint > 0n);
  return new Map(
    [...logs].map(([logId, chain]) => {
      const segments = chain.flatMap((segment) => [
        { segment },
        ...trimmed
          .filter(({ logletId }) => segment.kind === 'replicated' && segment.logletId === logletId)
          .map((observed) => ({ segment, observed })),
      ]);
      return [logId, lastTrimmedLsn({ segments })];
    }),
  );
}
