schemaVersion: 1
id: all-disks-lost
title: All disks and the MetaStore are lost - prepare the restore of a restore point
symptom: The servers run on empty disks, the MetaStore is empty, and the repository holds a restore point of this cluster.
severity: critical
drivers: [native]
minutes: { least: 10, most: 240 }
appliesWhen:
  finding: CLUSTER_LOST
now: >-
  No entry can be read from the servers. The repository holds restore points, each of which is a consistent moment across all
  logs. Entries appended after the newest point were lost with the disks, unless they were backed up separately.
doNot:
  - command: wiping an old disk, or discarding a machine of the lost cluster
    because: an old disk may hold entries that were appended after the restore point.
  - command: log create LOG, so that clients find a log
    because: the new log would reuse the positions of the lost one.
  - command: backups prune
    because: the repository now holds the only copy of the entries.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Are the old disks definitely gone?
    why: A restore point is older than the last append. Restarting the servers with their old disks would lose nothing.
    question: Do the old disks still exist?
    show: servers
    options:
      - id: gone
        title: No, they are permanently lost
        consequence: The playbook checks the newest restore point, and explains how to restore it.
      - id: perhaps
        title: Some do, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the servers with their old disks, and run `vlog-dr guide` again.
    recommended: perhaps
  - do: run
    id: points
    phase: activation
    title: List the restore points
    why: Each point is one moment of the whole cluster. The newest one loses the fewest entries.
    command: restore-point list
    ifItFails: Nothing was changed. Check the address and the credentials of the repository.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: verify
    phase: recovery
    title: Check that the newest point can be restored
    why: This reads every object that the point needs, and compares it with its digest.
    command: restore-point verify latest
    ifItFails: Nothing was changed. Check an earlier point with `vlog-dr restore-point verify POINT`.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - >-
    The logs are not restored yet. A restore needs a cluster with a new id, so that servers and clients of the lost cluster cannot
    mix with it. `vlog-dr assess` prints the command that writes its configuration, new.yaml, from the repository.
  - >-
    Start the LogServers and the MetaStore on empty directories with the new id.
    `vlog-dr guide --config new.yaml` admits the servers, and then proposes the restore.
  - Restore the point with `vlog-dr playbook run cluster-lost --config new.yaml`, or directly with `vlog-dr restore --to latest --apply --config new.yaml`.
  - With the Debian package, follow docs/native/total-loss.md, which gives the cluster its new id.
