import { type Cli, type Endpoints, type Files, optionOrAnswer } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import type { RestateConfigInput } from '../../config/schema/restate.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { NodeEvidence, NodeSettings } from '../../core/restate/evidence.ts';
import { NODES } from '../../core/restate/values.ts';
import { decodedOrUndefined, decodeNodes } from '../../engines/restate/format/decode.ts';
import { mergeNewest } from '../../engines/restate/observe/observeLogs.ts';
import { writeConfig } from './write.ts';

type Answer = Extract<NodeEvidence['answer'], { kind: 'answered' }>;

/** `init --kubernetes`: discovers a Restate cluster's pods and volumes, and queries its nodes through port-forwards. */
export async function initKubernetes(
  app: Cli & Files & Endpoints,
  options: Options<'init'>,
): Promise<ExitCode> {
  const [, namespace, statefulSet] =
    /^([a-z0-9][a-z0-9-]*)(?:\/([a-z0-9.-]+))?$/.exec(options.text('kubernetes') ?? '') ?? [];
  if (namespace === undefined) throw usageError('--kubernetes expects NAMESPACE or NAMESPACE/STATEFULSET.');
  const request = { namespace, ...omitUndefined({ statefulSet, context: options.text('kubeContext') }) };
  const { cluster, discovery } = await app.openKubernetes(request);
  const answers = requireOneCluster(namespace, await cluster.observe());
  const name = answers[0].ident.clusterName;
  if ((options.text('name') ?? name) !== name) throw usageError(`The cluster is named ${name}. Omit --name.`);
  const listed = decodedOrUndefined(mergeNewest(answers.map(({ caches }) => caches)).get(NODES), decodeNodes);
  const nodes = await discovery.locate(listed?.nodes ?? []);
  const text = draftRestateConfig({
    name,
    addresses: nodes.map(({ address }) => address),
    nodes,
    metaStore: await findMetaStore(app, options, answers, await cluster.settings()),
    processControl: {
      kind: 'kubernetes',
      namespace,
      ...omitUndefined({ context: discovery.context }),
      automatic: true,
      portForward: true,
    },
    ...omitUndefined({ fingerprint: listed?.fingerprint, repository: options.text('repository') }),
  });
  const file = await writeConfig(app, options, text);
  const logServers = (listed?.nodes ?? []).map(({ id, address, location }) => ({
    id: `N${id}`,
    url: address,
    location,
  }));
  app.out.result(
    { file, cluster: { id: listed?.fingerprint.toString() ?? '', name }, logServers },
    () => `${file} describes Restate cluster ${name} with ${nodes.length} pods in namespace ${namespace}.`,
    nextCommand('doctor', '--config', file),
  );
  return EXIT.done;
}

function requireOneCluster(namespace: string, observed: readonly NodeEvidence[]): [Answer, ...Answer[]] {
  const [first, ...others] = observed.flatMap(({ answer }) => (answer.kind === 'answered' ? [answer] : []));
  if (first === undefined) {
    const reasons = new Set(
      observed.flatMap(({ answer }) => (answer.kind === 'silent' ? [answer.reason] : [])),
    );
    throw new DrError('E_UNREACHABLE', {
      message: `No Restate pod in namespace ${namespace} answers: ${[...reasons].join('; ')}. No file was written.`,
      hint: `Check the pods with \`kubectl -n ${namespace} get pods\`.`,
    });
  }
  const names = new Set([first, ...others].map(({ ident }) => ident.clusterName));
  if (names.size === 1) return [first, ...others];
  throw usageError(
    `Namespace ${namespace} runs several Restate clusters (${[...names].join(', ')}). Choose one with --kubernetes ${namespace}/STATEFULSET.`,
  );
}

async function findMetaStore(
  app: Cli,
  options: Options<'init'>,
  answers: readonly Answer[],
  settings: readonly NodeSettings[],
): Promise<RestateConfigInput['metaStore']> {
  const stated = options.texts('etcd');
  const endpoints = stated.length > 0 ? stated : [...new Set(settings.flatMap(({ etcd }) => etcd))];
  if (endpoints.length > 0) return { kind: 'etcd', endpoints };
  const isBuiltIn = answers.some(({ ident }) => ident.roles.includes('metadata-server'));
  const kind = settings.find(({ store }) => store !== undefined)?.store ?? (isBuiltIn ? 'builtin' : 'etcd');
  if (kind !== 'etcd') return { kind };
  const message = 'No node stores metadata. Address of its etcd (http://HOST:2379):';
  return { kind, endpoints: [await optionOrAnswer(app, options, { name: 'etcd', message })] };
}
