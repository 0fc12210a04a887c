import { posix } from 'node:path';
import type { V1Container, V1Pod, V1StatefulSet, V1VolumeMount } from '@kubernetes/client-node';
import type { KubernetesTarget } from '../../../config/config.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { HostedServer } from '../driver.ts';

/** Pure functions of Kubernetes objects. This module does not load the client. */

/**
 * The finalizer that keeps a deleted pod's object, and so its name, until the node may start again. The
 * kubelet stops the containers as usual, but the StatefulSet cannot create a replacement. Neither the
 * StatefulSet nor Restate's operator has to be changed, so an interrupted recovery cannot leave them changed.
 */
export const HOLD = 'vlog-dr/keep-stopped';
/** Marks a helper pod. The value is the name of the pod whose volume it mounts. */
export const HELPER_LABEL = 'vlog-dr/volume-of';
export const FABRIC_PORT = 5122;
/** A helper pod ends by itself after this time, even if the process that created it was killed. */
export const HELPER_SECONDS = 900;

/** The strategic merge patches with which `kubectl` adds and removes the finalizer, leaving any others. */
export const HOLD_PATCH: string = JSON.stringify({ metadata: { finalizers: [HOLD] } });
export const RELEASE_PATCH: string = JSON.stringify({
  metadata: { '$deleteFromPrimitiveList/finalizers': [HOLD] },
});

export function podName({ name, pod = name }: HostedServer): string {
  return pod;
}

export function isHeld({ metadata }: V1Pod): boolean {
  return metadata?.finalizers?.includes(HOLD) === true;
}

/** A pod reaches one of these phases only after all its containers have exited, and never leaves it. */
export function hasEnded({ status }: V1Pod): boolean {
  return status?.phase === 'Succeeded' || status?.phase === 'Failed';
}

/** A deleted pod that was never scheduled has no containers, and can no longer be scheduled. */
export function isStopped(pod: V1Pod): boolean {
  const isDeleted = pod.metadata?.deletionTimestamp !== undefined;
  return isHeld(pod) && isDeleted && (hasEnded(pod) || pod.spec?.nodeName === undefined);
}

export function isRunning({ status }: V1Pod, container: V1Container): boolean {
  const state = status?.containerStatuses?.find(({ name }) => name === container.name)?.state;
  return status?.phase === 'Running' && state?.running !== undefined;
}

/** Restate's operator and its Helm chart both declare the fabric port and set `RESTATE_` variables. */
export function findRestateContainer({ spec }: Pick<V1Pod, 'spec'>): V1Container | undefined {
  const containers = spec?.containers ?? [];
  return (
    containers.find(({ ports }) => ports?.some(({ containerPort }) => containerPort === FABRIC_PORT)) ??
    containers.find(({ env }) => env?.some(({ name }) => name === 'RESTATE_ADVERTISED_ADDRESS'))
  );
}

/** The mounts whose contents outlive the pod. */
export function listPersistentMounts({ spec }: V1Pod, container: V1Container): V1VolumeMount[] {
  const persistent = (spec?.volumes ?? []).filter(
    (volume) => volume.persistentVolumeClaim ?? volume.hostPath,
  );
  return (container.volumeMounts ?? []).filter((mount) => persistent.some(({ name }) => name === mount.name));
}

export function isWithin(directory: string, { mountPath }: V1VolumeMount): boolean {
  return `${posix.resolve('/', directory)}/`.startsWith(posix.join(mountPath, '/'));
}

export function findStatefulSet(sets: readonly V1StatefulSet[], pod: string): V1StatefulSet | undefined {
  const owner = /^(.+)-\d+$/.exec(pod)?.[1];
  return sets.find(({ metadata }) => metadata?.name === owner);
}

/** The names of the pods that a StatefulSet keeps running. */
export function listPodNames({ metadata, spec }: V1StatefulSet): string[] {
  const first = spec?.ordinals?.start ?? 0;
  return Array.from({ length: spec?.replicas ?? 1 }, (_, index) => `${metadata?.name}-${first + index}`);
}

/** The pod that a StatefulSet would create under this name. */
export function podFromTemplate({ metadata: set, spec }: V1StatefulSet, name: string): V1Pod {
  const template = spec?.template.spec ?? { containers: [] };
  const claims = (spec?.volumeClaimTemplates ?? []).map(({ metadata }) => ({
    name: metadata?.name ?? '',
    persistentVolumeClaim: { claimName: `${metadata?.name}-${name}` },
  }));
  const volumes = [...claims, ...(template.volumes ?? [])];
  return {
    metadata: { name, namespace: set?.namespace ?? '' },
    spec: { ...template, volumes, subdomain: spec?.serviceName ?? '' },
  };
}

/**
 * A pod that mounts the volumes of a node's pod, and does nothing. It has the node's image, user and
 * placement, but not its labels, so that no Service or StatefulSet selects it.
 */
export function helperPod(pod: V1Pod, container: V1Container, { hasConfigMaps = false } = {}): V1Pod {
  const name = pod.metadata?.name ?? '';
  const spec = pod.spec ?? { containers: [] };
  const configMaps = (container.volumeMounts ?? []).filter((mount) =>
    spec.volumes?.some(({ name, configMap }) => name === mount.name && configMap !== undefined),
  );
  const volumeMounts = [...listPersistentMounts(pod, container), ...(hasConfigMaps ? configMaps : [])];
  const volumes = (spec.volumes ?? []).filter((volume) =>
    volumeMounts.some(({ name }) => name === volume.name),
  );
  const { tolerations, imagePullSecrets, nodeSelector, securityContext, serviceAccountName } = spec;
  const { image, imagePullPolicy } = container;
  const nodeAffinity = spec.affinity?.nodeAffinity;
  // A volume that is still attached, or is a directory of the host, is available only on the pod's own
  // machine.
  const isPinned = !hasEnded(pod) || volumes.some(({ hostPath }) => hostPath !== undefined);
  const size = { cpu: '100m', memory: '64Mi' };
  return {
    metadata: { generateName: `${name}-vlog-dr-`, labels: { [HELPER_LABEL]: name } },
    spec: {
      ...omitUndefined({ tolerations, imagePullSecrets, nodeSelector, securityContext, serviceAccountName }),
      ...omitUndefined({
        priorityClassName: spec.priorityClassName,
        runtimeClassName: spec.runtimeClassName,
        nodeName: isPinned ? spec.nodeName : undefined,
        affinity: nodeAffinity && { nodeAffinity },
      }),
      restartPolicy: 'Never',
      activeDeadlineSeconds: HELPER_SECONDS,
      terminationGracePeriodSeconds: 1,
      automountServiceAccountToken: false,
      volumes,
      containers: [
        {
          ...omitUndefined({ image, imagePullPolicy, securityContext: container.securityContext }),
          name: container.name,
          command: ['sleep', String(HELPER_SECONDS)],
          resources: { requests: size, limits: size },
          volumeMounts,
        },
      ],
    },
  };
}

/** Explains why a pod is not running yet, as far as its status says. */
export function describeWaiting(pod: V1Pod): string {
  const { spec, status } = pod;
  if (isIgnored(pod))
    return `the kubelet of ${spec?.nodeName} has not accepted it, so that machine may be down`;
  const waiting = status?.containerStatuses?.find(({ state }) => state?.waiting)?.state?.waiting;
  const condition = status?.conditions?.find((one) => one.status === 'False' && one.message);
  return waiting?.message ?? waiting?.reason ?? condition?.message ?? status?.phase ?? 'Pending';
}

/** The scheduler's words for a volume that no working machine can mount. They differ between versions. */
const VOLUME_OUT_OF_REACH =
  /volume node affinity conflict|PersistentVolume's node affinity|no available volume zone|persistentvolume(claim)? "[^"]*" not found/;

/**
 * Whether a pod waits for a volume in a lost zone or on a lost machine, rather than for capacity or for its
 * image.
 */
export function isVolumeOutOfReach(pod: V1Pod): boolean {
  const scheduling = pod.status?.conditions?.find(({ type }) => type === 'PodScheduled');
  return (
    isIgnored(pod) || (scheduling?.status === 'False' && VOLUME_OUT_OF_REACH.test(scheduling.message ?? ''))
  );
}

/** A kubelet sets the start time as soon as it accepts a pod, before it mounts volumes or pulls images. */
function isIgnored({ spec, status }: V1Pod): boolean {
  return (
    spec?.nodeName !== undefined && status?.startTime === undefined && status?.containerStatuses === undefined
  );
}

/** The first words of a `kubectl` command for the configured namespace. */
export function kubectl({ namespace, context, kubeconfig }: KubernetesTarget): string[] {
  return [
    'kubectl',
    ...(kubeconfig === undefined ? [] : [`--kubeconfig=${kubeconfig}`]),
    ...(context === undefined ? [] : [`--context=${context}`]),
    ...['-n', namespace],
  ];
}

/**
 * Finds the pod behind a host, which is its IP address, or its name under the StatefulSet's headless Service.
 */
export function findPodAt(pods: readonly V1Pod[], host: string): V1Pod | undefined {
  return pods.find((pod) => {
    const { metadata, spec, status } = pod;
    const name = `${metadata?.name}.${spec?.subdomain}.${metadata?.namespace}.svc.`;
    const hasName = name.startsWith(`${host}.`) || host.startsWith(name);
    // The address of a pod that has ended may already belong to another one.
    return hasName || (!hasEnded(pod) && status?.podIPs?.some(({ ip }) => ip === host));
  });
}

/** The value of a container's variable, if it follows from the pod's own fields and its other variables. */
export function readVariable(pod: V1Pod, container: V1Container, wanted: string): string | undefined {
  const value = readVariables(pod, container)[wanted];
  return value?.includes('$(') ? undefined : value;
}

/** A variable that comes from elsewhere, such as a Secret, has the value `$(NAME)`. */
export function readVariables({ metadata }: V1Pod, container: V1Container): Record<string, string> {
  const fields: Readonly<Record<string, string | undefined>> = {
    'metadata.name': metadata?.name,
    'metadata.namespace': metadata?.namespace,
  };
  const values: Record<string, string> = {};
  for (const { name, value, valueFrom } of container.env ?? []) {
    const expanded = value?.replace(/\$\((\w+)\)/g, (reference, other) => values[other] ?? reference);
    values[name] = expanded ?? fields[valueFrom?.fieldRef?.fieldPath ?? ''] ?? `$(${name})`;
  }
  return values;
}
