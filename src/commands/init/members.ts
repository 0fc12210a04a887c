import type { Options } from '../../cli/options.ts';
import type { AnyConfig } from '../../config/config.ts';
import { type ConfigEdit, editConfig } from '../../config/edits.ts';
import { asFailure, isFailure, reasonOf } from '../../core/errors.ts';
import { metaStoreTraits } from '../../core/metaStoreKinds.ts';
import { listed, listOf } from '../../core/text.ts';
import type { App } from '../shared/app.ts';

/**
 * Adds the members of etcd or ZooKeeper to a new configuration, because they cannot be read once their
 * majority is lost. The MetaStore need not run yet, so a failure is only a warning.
 */
export async function addMembers(
  app: App,
  options: Options<'init'>,
  { text, config }: { readonly text: string; readonly config: AnyConfig },
): Promise<string> {
  const { metaStore, timeouts } = config;
  if (metaStore.kind !== 'etcd' && metaStore.kind !== 'zookeeper') return text;
  const edits: ConfigEdit[] = [];
  let list = await app.readMemberList(config).catch(asFailure);
  // The CA of the servers often signs the MetaStore's certificates too. It is recorded only if it is needed.
  const caFile = options.text('caFile');
  const usesTls = /^(https|zks):/.test(
    metaStore.kind === 'etcd' ? metaStore.endpoints.join() : metaStore.url,
  );
  if (isFailure(list) && usesTls && caFile !== undefined) {
    const verified = { ...metaStore, caFile: app.absolute(caFile) };
    list = await app.readMemberList({ metaStore: verified, timeouts }).catch(asFailure);
    edits.push([
      ['metaStore', 'caFile'],
      (config.driver === 'native' ? config.credentials : config.tls)?.caFile,
    ]);
  }
  if (list === undefined) return text;
  const { product } = metaStoreTraits(metaStore.kind);
  if (isFailure(list)) {
    app.reporter.warn(
      `The members of ${product} could not be read: ${reasonOf(list)} When it runs, and \`metaStore\` has ` +
        'its credentials, `vlog-dr doctor` prints any settings that a recovery still needs.',
    );
    return text;
  }
  if (list.unlocated.length > 0)
    app.reporter.warn(
      `${product} also lists ${listed(list.unlocated)}, without a client address that this machine can use. ` +
        'Add every member to `metaStore`, because a recovery needs all of them.',
    );
  const { url, members } = list.settings;
  return editConfig(
    text,
    listOf<ConfigEdit>(
      ...edits,
      url !== undefined && [['metaStore', 'url'], url],
      members.length > 0 && [['metaStore', 'members'], members],
    ),
  );
}
