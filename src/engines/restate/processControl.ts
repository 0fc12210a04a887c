import { join } from 'node:path';
import { shellText } from '../../core/commandLine.ts';
import { PortError } from '../../core/errors.ts';
import type { Clock, Reporter } from '../../system/ports.ts';
import { pollUntil } from '../../system/retry.ts';
import type { ProcessControl } from '../config/config.ts';
import type { NodeControl, NodeLocation } from './Cluster.ts';
import { CLUSTER_MARK, ownDirectory, PARTITION_STORE_PATTERNS } from './dataLayout.ts';
import { METADATA_DIRECTORY } from './local.ts';
import { readMarker } from './marker.ts';
import type { NodeWatch } from './nodeWatch.ts';

/**
 * The shell commands, ready to paste, that an operator uses to stop a node, change its directory and start it again.
 */
interface NodeCommands {
  readonly where: string;
  /** The node's data directory if the configuration names none. */
  readonly dataDir: string;
  /** Stops the node so that it stays stopped until `start`. */
  readonly stop: readonly string[];
  readonly start: readonly string[];
  /** Wraps a shell script so that it runs with access to the stopped node's directory. */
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

/** The grace period in seconds, in which a node persists its state before it exits. */
const GRACE = '60';

function withDocker({ name, container = name }: NodeLocation): NodeCommands {
  const image = `"$(docker inspect --format '{{.Config.Image}}' ${shellText([container])})"`;
  return {
    where: `On the host of ${name}`,
    dataDir: `/restate-data/${name}`,
    stop: [shellText(['docker', 'stop', '-t', GRACE, container])],
    start: [shellText(['docker', 'start', container])],
    // Use the node's own image, because another image might have to be pulled first.
    offline: (script) =>
      `docker run --rm --volumes-from ${shellText([container])} --entrypoint sh ${image} ${shellText(['-c', script])}`,
  };
}

/** Restate's Kubernetes operator creates one StatefulSet `restate`, with a volume `storage` for each pod. */
const STATEFUL_SET = 'restate';
const MOUNTED_AT = '/restate-data';
const USER = { runAsUser: 1_000, runAsGroup: 3_000, fsGroup: 2_000 };

/**
 * A StatefulSet recreates a deleted pod, and the Kubernetes operator recreates a deleted StatefulSet, so both are
 * disabled while a node is stopped. The other pods keep running without them.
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
      "# Restate's operator recreates the StatefulSet, which starts all missing pods:",
      scaleOperator(1),
    ],
    offline: (script) =>
      `${inNamespace} run ${helper} --rm -i --restart=Never --image=${image} --override-type=strategic ${shellText(['--overrides', overrides])} --command -- ${shellText(['sh', '-c', script])}`,
  };
}

/** An operator needs time to read the instructions and reach the hosts. */
const PATIENCE = { forMs: 60 * 60_000, everyMs: 1_000 };

/**
 * Controls nodes that this tool cannot stop or start itself. It prints the exact commands for each node, and continues
 * when it observes their effect at the node's address.
 */
export class OperatorNodeControl implements NodeControl {
  readonly controlledBy = 'operator';
  readonly locations: readonly NodeLocation[];
  readonly #control: ProcessControl;
  readonly #clock: Clock;
  readonly #reporter: Reporter;
  readonly #watch: NodeWatch;

  constructor(
    locations: readonly NodeLocation[],
    context: {
      readonly processControl: ProcessControl;
      readonly clock: Clock;
      readonly reporter: Reporter;
      readonly watch: NodeWatch;
    },
  ) {
    this.locations = locations;
    this.#control = context.processControl;
    this.#clock = context.clock;
    this.#reporter = context.reporter;
    this.#watch = context.watch;
  }

  async stop(node: NodeLocation): Promise<void> {
    await this.#watch.ensureStopped(node, () =>
      this.#report(node, ({ stop }) => ['# stop the node and prevent it from restarting:', ...stop]),
    );
  }

  async setMetadataAside(node: NodeLocation, runId: string): Promise<string> {
    const aside = `${METADATA_DIRECTORY}.${runId}.old`;
    const script = `{ [ ! -e ${METADATA_DIRECTORY} ] || [ -e ${aside} ] || mv ${METADATA_DIRECTORY} ${aside}; }`;
    return join(this.#setAside(node, script, 'its copy of the metadata store'), aside);
  }

  async setPartitionsAside(node: NodeLocation, runId: string): Promise<void> {
    const move = `[ ! -e "$d" ] || [ -e "$d.${runId}.old" ] || mv "$d" "$d.${runId}.old" || exit`;
    // Use `sh`, which keeps a pattern that matches nothing. zsh would fail on it.
    const loop = `for d in ${PARTITION_STORE_PATTERNS}; do case "$d" in *.old) ;; *) ${move};; esac; done`;
    this.#setAside(node, shellText(['sh', '-c', loop]), 'its partition state');
  }

  async setDataAside(node: NodeLocation, runId: string): Promise<void> {
    const aside = `data.${runId}.old`;
    const move = `[ ! -e "$d" ] || mv "$d" ${aside}/ || exit`;
    const loop = `for d in * ${CLUSTER_MARK}; do case "$d" in *.old|lost+found) ;; *) ${move};; esac; done`;
    // If the operator runs the script twice, it must not move the data of the new node.
    this.#setAside(
      node,
      shellText(['sh', '-c', `[ ! -e ${aside} ] || exit 0; mkdir ${aside} && ${loop}`]),
      'all its old data',
    );
  }

  async start(node: NodeLocation): Promise<void> {
    if (await this.#watch.answers(node)) return;
    this.#report(node, ({ start }) => ['# start the node again with the same settings:', ...start]);
    await this.#awaitStart(node);
  }

  marker(dataDir: string, nodeName?: string): ReturnType<NodeControl['marker']> {
    return readMarker(dataDir, nodeName);
  }

  /**
   * Prints a script that is idempotent, and that fails visibly if the node's directory does not exist. A node that
   * lacks the part, such as the metadata of a node that uses etcd, has nothing to move. Returns the node's own
   * directory.
   */
  #setAside(node: NodeLocation, script: string, what: string): string {
    const dataDir = node.dataDir ?? commandsFor(this.#control, node).dataDir;
    const own = ownDirectory(dataDir, node.name);
    this.#report(node, ({ offline }) => [
      `# while the node is stopped, move ${what} aside:`,
      offline(`(cd ${shellText([own])} && ${script})`),
    ]);
    return own;
  }

  async #awaitStart(node: NodeLocation): Promise<void> {
    if (await pollUntil(this.#clock, PATIENCE, () => this.#watch.answers(node))) return;
    throw new PortError('unavailable', {
      subject: `restate ${node.name}`,
      message: `waited an hour for the node to be started, but it does not answer at ${node.address}`,
    });
  }

  #report(node: NodeLocation, lines: (commands: NodeCommands) => readonly string[]): void {
    const commands = commandsFor(this.#control, node);
    this.#reporter.note([`${commands.where} (${node.address}):`, ...lines(commands)].join('\n    '));
  }
}
