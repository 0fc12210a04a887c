import { decodeJson, decodeRegister, metaStoreIdentitySchema } from '../../core/codec/chain.ts';
import { DrError, ignoreCorruption, NOTHING_WRITTEN, PortError, UnknownVersion } from '../../core/errors.ts';
import type { ClusterId, LogId } from '../../core/ids.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import type { Chain } from '../../core/native/chain.ts';

/** How messages name a MetaStore that keeps its registers under a path. */
interface Naming {
  readonly kind: 'etcd' | 'zookeeper';
  /** The parent of the registers, and the key that records their owner. */
  readonly logs: string;
  readonly cluster: string;
  /** The settings to check if the registers belong to another cluster. */
  readonly hint: string;
}

/** Validates what etcd or ZooKeeper returns for the registers of one cluster. */
export abstract class RegisterCodec<Stored extends { readonly text: string }> {
  readonly #naming: Naming;
  readonly #clusterId: ClusterId | undefined;

  constructor(naming: Naming, clusterId: ClusterId | undefined) {
    this.#naming = naming;
    this.#clusterId = clusterId;
  }

  /** Says where a value is stored, for messages. */
  protected abstract locate(logId: LogId, stored: Stored): string;

  decode(logId: LogId, stored: Stored | undefined): Chain | undefined {
    if (stored === undefined) return undefined;
    const decoded = decodeRegister(logId, stored.text);
    if (decoded.ok) {
      this.assertBelongs(decoded.value.clusterId);
      return decoded.value;
    }
    const subject = `${this.#naming.kind} register ${logId}`;
    if (decoded.isUnknownVersion) throw new UnknownVersion(subject);
    const message =
      `the value of ${this.locate(logId, stored)} is damaged. ` +
      `${decoded.problem} It was not used or changed`;
    throw new PortError('corrupt', { subject, message });
  }

  /** Like `decode`, but treats a damaged value as absent. */
  decodeIntact(logId: LogId, stored: Stored | undefined): Chain | undefined {
    return ignoreCorruption(() => this.decode(logId, stored));
  }

  /** Checks the value of the key that records the owner. Returns false if the registers have no owner yet. */
  checkCluster(text: string | undefined, asked?: ClusterId): boolean {
    if (text === undefined) return false;
    const owner = decodeJson(metaStoreIdentitySchema, text);
    if (!owner.ok) {
      const message = `${this.#naming.cluster} is damaged. ${owner.problem} The registers were not touched`;
      throw new PortError('corrupt', { subject: this.#naming.kind, message });
    }
    this.assertBelongs(owner.value.clusterId, asked);
    return true;
  }

  assertBelongs(held: ClusterId, asked = this.#clusterId): void {
    if (asked === undefined || held === asked) return;
    const { kind, logs, hint } = this.#naming;
    const message =
      `The registers under ${logs} in ${metaStoreTraits(kind).product} belong to cluster ${held}, ` +
      `not to ${asked}.`;
    throw new DrError('E_WRONG_CLUSTER', {
      message,
      effect: NOTHING_WRITTEN,
      hint,
      context: { held, asked },
    });
  }
}
