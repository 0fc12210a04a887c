import type { StoreKind } from '../../../core/restate/evidence.ts';
import type { RegisterStore } from '../../../log/registerStore.ts';

export function detectStoreKind({ description: { kind } }: RegisterStore): StoreKind {
  return kind === 'etcd' || kind === 'object-store' ? kind : 'builtin';
}
