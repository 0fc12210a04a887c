import type { AnyConfig } from '../config/config.ts';
import { metaStoreAt } from '../config/normalize.ts';
import type { EvidenceOptions } from '../core/evidence.ts';

/**
 * Names the MetaStore to which a plan writes, as an address that `--metastore` accepts. The name is printed
 * and saved, so it holds no credentials.
 */
export function nameTarget(config: AnyConfig, { into }: EvidenceOptions): string {
  if (into === undefined || config.driver === 'restate') return nameMetaStore(config.metaStore);
  // The paths in the evidence are already absolute.
  const metaStore = metaStoreAt(into, config, (path) => path);
  return metaStore === undefined ? withoutSecrets(into) : nameMetaStore(metaStore);
}

function nameMetaStore(metaStore: AnyConfig['metaStore']): string {
  switch (metaStore.kind) {
    case 'file':
      return metaStore.dir;
    case 'file-http':
    case 'zookeeper':
      return withoutSecrets(metaStore.url);
    case 'etcd': {
      const endpoints = metaStore.endpoints.map(withoutSecrets);
      const hosts = endpoints.map((url, index) => (index === 0 ? url : url.replace(/^\w+:\/\//, '')));
      return `etcd+${hosts.join(',')}${'prefix' in metaStore ? metaStore.prefix : ''}`;
    }
    case 'builtin':
      return "the built-in metadata store of the cluster's nodes";
    case 'object-store':
      return "the object store that holds the metadata of the cluster's nodes";
  }
}

function withoutSecrets(url: string): string {
  return url.replace(/\/\/[^/]*@/, '//').replace(/[?#].*/, '');
}

/** Adds the target below the title of a plan. */
export function withTarget(text: string, target: string): string {
  const [title, ...rest] = text.split('\n');
  return [title, `Target MetaStore: ${target}`, ...rest].join('\n');
}
