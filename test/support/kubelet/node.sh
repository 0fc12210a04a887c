#!/usr/bin/env bash
# Runs containerd and a kubelet with the configuration that node.ts has written to DIRECTORY. usage: node.sh DIRECTORY
#
# They get their own mounts, processes and control groups, so every pod ends with this script. They share the network
# of .ci/with-docker, which also removes the control groups.
set -euo pipefail
cd "$1"

if [ "${2:-}" != --inside ]; then
  mapfile -t hierarchies </proc/self/cgroup
  for line in "${hierarchies[@]}"; do
    IFS=: read -r _ name group <<<"$line"
    name=${name#name=}
    group=/sys/fs/cgroup/${name:-unified}$group
    for child in "$CGROUP" "node-$$"; do
      mkdir -p "$group/$child"
      # A new cpuset is empty, and accepts no process.
      [ "$name" != cpuset ] || for file in cpuset.cpus cpuset.mems; do cat "$group/$file" >"$group/$child/$file"; done
      group=$group/$child
    done
    echo $$ >"$group/cgroup.procs"
  done
  exec unshare --cgroup --mount --pid --fork --mount-proc --kill-child "$0" "$1" --inside
fi

# The kubelet takes the root of each hierarchy for the whole machine, so it sees only its own group.
umount --recursive /sys/fs/cgroup
mount -t tmpfs tmpfs /sys/fs/cgroup
while IFS=: read -r _ name _; do
  [ -n "$name" ] || continue
  mkdir "/sys/fs/cgroup/${name#name=}"
  mount -t cgroup -o "${name/#name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
done </proc/self/cgroup

mkdir lib log
mount --bind lib /var/lib
mount --bind log /var/log
mount -t tmpfs tmpfs /run

# The kubelet requires these values, which no namespace isolates. It reads copies, so the machine's own stay unchanged.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  copy=$(mktemp -p /run)
  echo "${setting#*=}" >"$copy"
  mount --bind "$copy" "/proc/sys/${setting%=*}"
done

containerd --config containerd.toml >containerd.log 2>&1 &
ctr --address /run/cri.sock --connect-timeout 60s --namespace k8s.io images import images.tar
rm images.tar
kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --hostname-override "$NODE_NAME" \
  --node-ip "$TEST_DOCKER_HOST_ADDRESS" &
wait -n
