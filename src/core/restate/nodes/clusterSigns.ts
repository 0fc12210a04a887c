import { type ConsentFlag, encodeConsent } from '../../consent.ts';

/** Decides which signs of life of earlier clusters prevent a restore. Pure. */

export interface ClusterSign {
  readonly fingerprint: string;
  /**
   * - `answers`: a node of the cluster answers at `address`.
   * - `rejects`: a server at the address of one of its nodes rejects our credentials or fails the TLS
   *   handshake.
   * - `archive`: a follower keeps extending its archive, which it does only while the nodes answer.
   */
  readonly sign: 'answers' | 'rejects' | 'archive';
  readonly address?: string;
}

export interface Judgement {
  /** The signs that no consent overrides. */
  readonly obstacles: readonly string[];
  /** The other signs, each with the consent that it needs. */
  readonly doubts: readonly { readonly problem: string; readonly need: ConsentFlag }[];
}

/**
 * `replaced` lists the restored cluster and the configured one. Any other cluster is only related to them by
 * a restore, and may have been given other deployments since. A rejected connection shows only that some
 * process listens.
 */
export function judgeSigns(signs: readonly ClusterSign[], replaced: readonly string[]): Judgement {
  const isProof = ({ fingerprint, sign }: ClusterSign): boolean =>
    sign !== 'rejects' && replaced.includes(fingerprint);
  const describe = ({ fingerprint, sign, address }: ClusterSign): string => {
    const cluster = replaced.includes(fingerprint)
      ? `The old cluster (${fingerprint})`
      : `Cluster ${fingerprint}, which shares its history with the restored one,`;
    const evidence = {
      answers: `is still running: a node answers at ${address}`,
      archive: 'is still running: a follower keeps extending its archive',
      rejects:
        'may still be running: ' +
        `a server at ${address} rejects our credentials or fails the TLS handshake`,
    }[sign];
    return (
      `${cluster} ${evidence}. Both clusters would call the same deployments. ` +
      'Stop all of its nodes, or restore a staging copy with --as-copy.'
    );
  };
  return {
    obstacles: signs.filter(isProof).map(describe),
    doubts: signs
      .filter((sign) => !isProof(sign))
      .map((sign) => ({
        problem: describe(sign),
        need: encodeConsent({ kind: 'accept-running', subject: sign.fingerprint }),
      })),
  };
}
