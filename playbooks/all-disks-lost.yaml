schemaVersion: 1
id: all-disks-lost
title: All disks and the MetaStore are lost - restore all logs to one moment
symptom: The servers run on empty disks, the MetaStore is empty, and the repository holds an archive or a restore point of this cluster.
severity: critical
drivers: [native]
minutes: { least: 5, most: 240 }
appliesWhen:
  finding: CLUSTER_LOST
  not: { finding: [FORK, CONTRADICTION] }
now: >-
  No entry can be read from the servers. The repository holds consistent moments of all logs, from the continuous archive or
  from restore points. Entries that had not reached the repository were lost with the disks.
doNot:
  - command: wiping an old disk, or discarding a machine of the lost cluster
    because: an old disk may hold entries that were appended after the last backup.
  - command: log create LOG, so that clients find a log
    because: the new log would reuse the positions of the lost one.
  - command: backups prune
    because: the repository now holds the only copy of the entries.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Look for the old disks
    why: The backup may be older than the last append. Restarting the servers with their old disks would lose nothing.
    question: Do the old disks still exist?
    show: servers
    options:
      - id: restore
        title: No, they are permanently lost
        consequence: All logs are restored to one moment, on the running servers. Later entries are lost.
      - id: gone
        title: They are lost, but only check the newest restore point
        consequence: Nothing is restored now. The check fails if the repository has only an archive.
      - id: perhaps
        title: Some do, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the servers with their old disks, and run `vlog-dr guide` again.
    recommended: perhaps
  - do: run
    id: points
    phase: activation
    title: List the moments that can be restored
    why: Each one is consistent across all logs. The newest one loses the fewest entries.
    command: restore-point list
    ifItFails: Nothing was changed. Check the repository's address and credentials.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: verify
    phase: recovery
    title: Check that the newest point can be restored
    when: { answer: { disks: gone } }
    why: This reads every object that the point needs, and compares it with its digest.
    command: restore-point verify latest
    ifItFails: Nothing was changed. Check an earlier point with `vlog-dr restore-point verify POINT`.
    undo: There is nothing to undo, because this step only reads.
  - do: ask
    id: point
    phase: recovery
    title: Choose a moment
    when: { answer: { disks: restore } }
    why: Choose latest, unless the data was already damaged by then. A time selects the last moment up to that time.
    question: Which moment (latest, a restore point, 2026-03-01T14:05:00Z, or 10 minutes ago)?
    of: moment
  - do: run
    id: restore
    phase: recovery
    title: Restore all logs to that moment
    when: { answer: { disks: restore } }
    why: >-
      The cluster gets a new id, which is written into the configuration file. The empty servers are admitted with that id, and
      receive the entries. Clients get a retryable error until all logs are complete.
      The plan shows the position from which entries are lost.
    command: restore --to ${point}
    needs: { finding: [CLUSTER_LOST, RESTORE_AVAILABLE, RESTORE_UNFINISHED] }
    verify: { logs: some, writable: true }
    ifItFails: The entries that were written so far are kept. Resume the run to finish the restore.
    undo: Empty the servers and the MetaStore again. The backups of the lost cluster are not changed.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new configuration and the chains
    when: { answer: { disks: restore } }
    why: After another loss, `init --from-repository` must find the cluster's new id.
    command: backup --no-data
    exits: [0]
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
  - do: run
    id: read
    phase: reconstitution
    title: Read everything back
    when: { answer: { disks: restore } }
    why: Every copy is compared with the others.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - when: { finding: CLUSTER_LOST }
    text: The logs are not restored yet. Restore them with `vlog-dr guide`, or with `vlog-dr restore --to latest --apply`.
  - when: { not: { finding: CLUSTER_LOST } }
    text: Give your clients the new configuration, and restart them. Only `cluster.id` has changed. The LogServers need no restart.
  - when: { not: { finding: CLUSTER_LOST } }
    text: Restore any state that applications keep outside the logs, from copies that are no newer than the restored moment.
  - when: { not: { finding: CLUSTER_LOST } }
    text: >-
      A running follower that reads this configuration file switches to the restored cluster by itself. Otherwise start one with
      `vlog-dr backup --follow`.
