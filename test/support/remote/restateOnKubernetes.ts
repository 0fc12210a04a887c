import { IMAGE, PULL_SECRET, TOLERATION } from './kubelet.ts';

/** The pods' claims are named `storage-POD`, and nodes advertise `POD.restate-cluster`, in both layouts. */
export const PODS = ['restate-0', 'restate-1', 'restate-2'];

/** Fields that are added to those of the layout, or that replace them. */
interface Overrides {
  readonly settings?: Readonly<Record<string, string>>;
  readonly container?: object;
  readonly pod?: object;
}

/**
 * The objects that matter to vlog-dr, as Restate's operator or its Helm chart lays them out. The operator
 * sets the base directory, calls the fabric port `metrics`, and closes the network. The chart relies on
 * Restate's default directory.
 */
export function restateObjects(
  namespace: string,
  layout: 'operator' | 'chart',
  overrides: Overrides = {},
): object[] {
  const isOperator = layout === 'operator';
  const labels = isOperator
    ? { 'app.kubernetes.io/name': 'restate', 'app.kubernetes.io/instance': namespace }
    : { app: 'restate' };
  const settings = {
    RESTATE_CLUSTER_NAME: namespace,
    RESTATE_NODE_NAME: '$(POD_NAME)',
    SERVICE_NAME: 'restate-cluster',
    RESTATE_ADVERTISED_ADDRESS: `http://$(POD_NAME).${isOperator ? 'restate-cluster' : '$(SERVICE_NAME)'}:5122`,
    RESTATE_METADATA_CLIENT__ADDRESSES: JSON.stringify(
      PODS.map((pod) => `http://${pod}.restate-cluster:5122`),
    ),
    RESTATE_AUTO_PROVISION: 'false',
    RESTATE_DISABLE_TELEMETRY: 'true',
    RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE: '96 MiB',
    ...(isOperator && { RESTATE_BASE_DIR: '/restate-data' }),
    ...overrides.settings,
  };
  const container = {
    name: 'restate',
    image: IMAGE,
    ports: [{ name: isOperator ? 'metrics' : 'node', containerPort: 5122 }],
    env: [
      { name: 'POD_NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
      ...Object.entries(settings).map(([name, value]) => ({ name, value })),
    ],
    volumeMounts: [
      { name: 'storage', mountPath: '/restate-data' },
      { name: 'tmp', mountPath: '/tmp' },
    ],
    ...overrides.container,
  };
  const pod = {
    containers: [container],
    volumes: [{ name: 'tmp', emptyDir: {} }],
    tolerations: [TOLERATION],
    imagePullSecrets: [PULL_SECRET],
    terminationGracePeriodSeconds: 10,
    ...overrides.pod,
  };
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const statefulSet = {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: 'restate', namespace },
    spec: {
      replicas: PODS.length,
      serviceName: 'restate-cluster',
      podManagementPolicy: 'Parallel',
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: pod },
      volumeClaimTemplates: [{ metadata: { name: 'storage' }, spec: claim }],
    },
  };
  const denyAll = {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'deny-all', namespace },
    spec: { podSelector: { matchLabels: labels }, policyTypes: ['Ingress', 'Egress'] },
  };
  return [namespaceObject(namespace), statefulSet, ...(isOperator ? [denyAll] : [])];
}

export function namespaceObject(name: string): object {
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name } };
}

/** The operator's Deployment. Its pod never runs; the tests only check that nothing changes it. */
export function operatorObjects(): object[] {
  const labels = { app: 'restate-operator' };
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: 'operator', image: 'operator:test' }] },
  };
  const metadata = { name: 'restate-operator', namespace: 'restate-operator' };
  const spec = { replicas: 1, selector: { matchLabels: labels }, template };
  return [namespaceObject(metadata.namespace), { apiVersion: 'apps/v1', kind: 'Deployment', metadata, spec }];
}
