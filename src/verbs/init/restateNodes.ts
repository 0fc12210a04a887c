import { type Cli, optionOrAnswer } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { RestateConfigInput } from '../../config/schema/restate.ts';
import type { NodeEvidence, NodeIdent, NodeSettings } from '../../core/restate/evidence.ts';
import { NODES, type NodesConfiguration, toServerId } from '../../core/restate/values.ts';
import { decodedOrUndefined, decodeNodes } from '../../engines/restate/format/decode.ts';
import { mergeNewest } from '../../engines/restate/observe/observeLogs.ts';

/** What `init` learns from the answers of Restate nodes, however it has found them. */

export function splitAnswers(observed: readonly NodeEvidence[]) {
  const all = observed.map(({ answer }) => answer);
  const answers = all.filter((answer) => answer.kind === 'answered');
  return {
    answers,
    silent: all.filter((answer) => answer.kind === 'silent'),
    /** The newest nodes configuration that any node has cached. */
    nodes: decodedOrUndefined(mergeNewest(answers.map(({ caches }) => caches)).get(NODES), decodeNodes),
  };
}

export async function findMetaStore(
  app: Cli,
  options: Options<'init'>,
  answers: readonly { readonly ident: NodeIdent }[],
  settings: readonly NodeSettings[],
): Promise<RestateConfigInput['metaStore']> {
  const stated = options.texts('etcd');
  // Collect every etcd address that any node lists, because a starting node can exit if just one of them is down.
  const endpoints = stated.length > 0 ? stated : [...new Set(settings.flatMap(({ etcd }) => etcd))];
  if (endpoints.length > 0) return { kind: 'etcd', endpoints };
  const isBuiltIn = answers.some(({ ident }) => ident.roles.includes('metadata-server'));
  const kind = settings.find(({ store }) => store !== undefined)?.store ?? (isBuiltIn ? 'builtin' : 'etcd');
  if (kind !== 'etcd') return { kind };
  const message = "No node stores the metadata. Address of the cluster's etcd (http://HOST:2379):";
  return { kind, endpoints: [await optionOrAnswer(app, options, { name: 'etcd', message })] };
}

/** The nodes as `init --json` lists them. */
export function listNodes(configuration: NodesConfiguration | undefined) {
  return (configuration?.nodes ?? []).map(({ id, address, location }) => ({
    id: toServerId(id),
    url: address,
    location,
  }));
}
