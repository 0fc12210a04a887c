import type { Cli, Endpoints, Files } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { findMetaStore, listNodes, splitAnswers } from './restateNodes.ts';
import { writeConfig } from './write.ts';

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
  const found = splitAnswers(await cluster.observe());
  const { answers, nodes: listed } = found;
  const name = requireOneCluster(namespace, found);
  if ((options.text('name') ?? name) !== name) throw usageError(`The cluster is named ${name}. Omit --name.`);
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
  app.out.result(
    { file, cluster: { id: listed?.fingerprint.toString() ?? '', name }, logServers: listNodes(listed) },
    () => `${file} describes Restate cluster ${name} with ${nodes.length} pods in namespace ${namespace}.`,
    nextCommand('doctor', '--config', file),
  );
  return EXIT.done;
}

function requireOneCluster(namespace: string, { answers, silent }: ReturnType<typeof splitAnswers>): string {
  const [name, ...others] = new Set(answers.map(({ ident }) => ident.clusterName));
  if (name === undefined)
    throw new DrError('E_UNREACHABLE', {
      message: `No Restate pod in namespace ${namespace} answers: ${[...new Set(silent.map(({ reason }) => reason))].join('; ')}. No file was written.`,
      hint: `Check the pods with \`kubectl -n ${namespace} get pods\`.`,
    });
  if (others.length === 0) return name;
  throw usageError(
    `Namespace ${namespace} runs several Restate clusters (${[name, ...others].join(', ')}). Choose one with --kubernetes ${namespace}/STATEFULSET.`,
  );
}
