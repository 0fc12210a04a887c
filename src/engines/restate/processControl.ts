import { join } from 'node:path';
import { shellText } from '../../core/commandLine.ts';
import { PortError } from '../../core/errors.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { pollUntil } from '../../system/retry.ts';
import type { ProcessControl } from '../config/config.ts';
import type { NodeControl, NodeLocation } from './Cluster.ts';
import { type Probe, probeAddress } from './client.ts';
import { CLUSTER_MARK, ownDirectory, PARTITION_STORE_PATTERNS } from './dataLayout.ts';
import { METADATA_DIRECTORY } from './local.ts';
import { readMarker } from './marker.ts';

/** What an operator types to stop a node, to change its directory meanwhile, and to start it: ready to be pasted. */
interface NodeCommands {
  readonly where: string;
  /** Of this node, where the configuration does not say. */
  readonly dataDir: string;
  /** It stays stopped until `start`. */
  readonly stop: readonly string[];
  readonly start: readonly string[];
  /** Runs a line of shell in sight of the stopped node's directory. */
  offline(script: string): string;
}

function commandsFor(control: ProcessControl, node: NodeLocation): NodeCommands {
  switch (control.kind) {
    case 'systemd':
      return withSystemd(control, node);
    case 'docker':
      return withDocker(node);
    case 'kubernetes':
      return withKubernetes(control, node);
  }
}

function withSystemd(
  { unit }: Extract<ProcessControl, { kind: 'systemd' }>,
  { name }: NodeLocation,
): NodeCommands {
  return {
    where: `On the host of ${name}`,
    dataDir: `/var/lib/restate/${name}`,
    stop: [shellText(['systemctl', 'stop', unit])],
    start: [shellText(['systemctl', 'start', unit])],
    offline: (script) => script,
  };
}

/** Seconds: a node writes down what it knows before it ends. */
const GRACE = '60';

function withDocker({ name, container = name }: NodeLocation): NodeCommands {
  const image = `"$(docker inspect --format '{{.Config.Image}}' ${shellText([container])})"`;
  return {
    where: `On the host of ${name}`,
    dataDir: `/restate-data/${name}`,
    stop: [shellText(['docker', 'stop', '-t', GRACE, container])],
    start: [shellText(['docker', 'start', container])],
    // In the image of the node: another one might have to be fetched first.
    offline: (script) =>
      `docker run --rm --volumes-from ${shellText([container])} --entrypoint sh ${image} ${shellText(['-c', script])}`,
  };
}

/** As Restate's operator makes them: one StatefulSet `restate`, with a volume `storage` for each pod. */
const STATEFUL_SET = 'restate';
const MOUNTED_AT = '/restate-data';
const USER = { runAsUser: 1_000, runAsGroup: 3_000, fsGroup: 2_000 };

/**
 * A StatefulSet starts a pod again that was deleted, and its operator makes the StatefulSet again: both rest while a node is stopped. Other
 * pods go on without them.
 */
function withKubernetes(
  { namespace, operatorNamespace }: Extract<ProcessControl, { kind: 'kubernetes' }>,
  { name: pod }: NodeLocation,
): NodeCommands {
  const scaleOperator = (replicas: number) =>
    `kubectl -n ${operatorNamespace} scale deployment --all --replicas=${replicas}`;
  const inNamespace = `kubectl -n ${namespace}`;
  const helper = `${pod}-volume`;
  const overrides = JSON.stringify({
    spec: {
      securityContext: USER,
      containers: [{ name: helper, volumeMounts: [{ name: 'storage', mountPath: MOUNTED_AT }] }],
      volumes: [{ name: 'storage', persistentVolumeClaim: { claimName: `storage-${pod}` } }],
    },
  });
  const image = `"$(kubectl get restatecluster ${namespace} -o jsonpath='{.spec.compute.image}')"`;
  return {
    where: `For pod ${pod}`,
    dataDir: `${MOUNTED_AT}/${pod}`,
    stop: [
      scaleOperator(0),
      `${inNamespace} delete statefulset ${STATEFUL_SET} --cascade=orphan --ignore-not-found`,
      `${inNamespace} delete pod ${pod} --ignore-not-found`,
    ],
    start: [
      "# Restate's operator makes the StatefulSet again, which starts every pod that is missing:",
      scaleOperator(1),
    ],
    offline: (script) =>
      `${inNamespace} run ${helper} --rm -i --restart=Never --image=${image} --override-type=strategic ${shellText(['--overrides', overrides])} --command -- ${shellText(['sh', '-c', script])}`,
  };
}

/** People walk to hosts and read what they are told. */
const PATIENCE = { forMs: 60 * 60_000, everyMs: 1_000 };

/**
 * Nodes are where this tool cannot reach them. It says exactly what to type for each, and goes on when it sees the effect at the
 * node's address.
 */
export class OperatorNodeControl implements NodeControl {
  readonly controlledBy = 'operator';
  readonly locations: readonly NodeLocation[];
  readonly #control: ProcessControl;
  readonly #clock: Clock;
  readonly #reporter: Reporter;
  readonly #probe: Probe;

  constructor(
    locations: readonly NodeLocation[],
    context: {
      readonly processControl: ProcessControl;
      readonly clock: Clock;
      readonly reporter: Reporter;
      readonly probe?: Probe;
    },
  ) {
    this.locations = locations;
    this.#control = context.processControl;
    this.#clock = context.clock;
    this.#reporter = context.reporter;
    this.#probe = context.probe ?? probeAddress;
  }

  async stop(node: NodeLocation): Promise<void> {
    if (!(await this.#probe(node.address))) return;
    this.#report(node, ({ stop }) => ['# stop the node, so that it is not started again:', ...stop]);
    await this.#await(node, false);
  }

  async setMetadataAside(node: NodeLocation, runId: string): Promise<string> {
    const aside = `${METADATA_DIRECTORY}.${runId}.old`;
    const script = `{ [ ! -e ${METADATA_DIRECTORY} ] || [ -e ${aside} ] || mv ${METADATA_DIRECTORY} ${aside}; }`;
    return join(this.#setAside(node, script, 'its part of the metadata store'), aside);
  }

  async setPartitionsAside(node: NodeLocation, runId: string): Promise<void> {
    const move = `[ ! -e "$d" ] || [ -e "$d.${runId}.old" ] || mv "$d" "$d.${runId}.old" || exit`;
    // `sh` keeps a pattern that matches nothing, where zsh would stop.
    const loop = `for d in ${PARTITION_STORE_PATTERNS}; do case "$d" in *.old) ;; *) ${move};; esac; done`;
    this.#setAside(node, shellText(['sh', '-c', loop]), 'the state of its partitions');
  }

  async setDataAside(node: NodeLocation, runId: string): Promise<void> {
    const aside = `data.${runId}.old`;
    const move = `[ ! -e "$d" ] || mv "$d" ${aside}/ || exit`;
    const loop = `for d in * ${CLUSTER_MARK}; do case "$d" in *.old|lost+found) ;; *) ${move};; esac; done`;
    // Typed a second time, it must not move the data of the new node.
    this.#setAside(
      node,
      shellText(['sh', '-c', `[ ! -e ${aside} ] || exit 0; mkdir ${aside} && ${loop}`]),
      'all its old data',
    );
  }

  async start(node: NodeLocation): Promise<void> {
    if (await this.#probe(node.address)) return;
    this.#report(node, ({ start }) => ['# start it again, as it was:', ...start]);
    await this.#await(node, true);
  }

  marker(dataDir: string, nodeName?: string): ReturnType<NodeControl['marker']> {
    return readMarker(dataDir, nodeName);
  }

  /**
   * Typed twice it changes nothing more; where the node's directory is not there it fails aloud. A node that holds no such part, as one
   * beside an etcd, has nothing to move. Returns the node's own directory.
   */
  #setAside(node: NodeLocation, script: string, what: string): string {
    const dataDir = node.dataDir ?? commandsFor(this.#control, node).dataDir;
    const own = ownDirectory(dataDir, node.name);
    this.#report(node, ({ offline }) => [
      `# while it is stopped: keep ${what}, and take it out of its place`,
      offline(`(cd ${shellText([own])} && ${script})`),
    ]);
    return own;
  }

  async #await(node: NodeLocation, isUp: boolean): Promise<void> {
    if (await pollUntil(this.#clock, PATIENCE, async () => (await this.#probe(node.address)) === isUp))
      return;
    // What follows would be done to a node that is not as it must be for it.
    throw new PortError('unavailable', {
      subject: `restate ${node.name}`,
      message: `it was to be ${isUp ? 'started' : 'stopped'}, and ${isUp ? 'does not listen' : 'still listens'} at ${node.address} after an hour`,
    });
  }

  #report(node: NodeLocation, lines: (commands: NodeCommands) => readonly string[]): void {
    const commands = commandsFor(this.#control, node);
    this.#reporter.note([`${commands.where} (${node.address}):`, ...lines(commands)].join('\n    '));
  }
}
