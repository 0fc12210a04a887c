/**
 * How to keep new nodes from becoming a cluster of their own before a restore reaches them. Restate's
 * Kubernetes operator provisions a re-created cluster within seconds, whatever the nodes' own setting says.
 */
export const PROVISIONING_ADVICE =
  'Set `auto-provision = false` in Restate’s configuration. If Restate’s Kubernetes operator runs ' +
  'the nodes, also set `spec.cluster.autoProvision: false` in the RestateCluster.';
