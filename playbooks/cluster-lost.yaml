schemaVersion: 1
id: cluster-lost
title: A new, empty cluster is ready - restore the lost one into it
symptom: The servers, their disks and the MetaStore are permanently lost. You have the repository and a new, empty cluster.
severity: planned
drivers: [native]
minutes: { least: 5, most: 240 }
appliesWhen:
  # The guide proposes this playbook only for the finding, but it can restore a point into any cluster without logs.
  any: [{ finding: RESTORE_AVAILABLE }, { logs: none }]
  metaStore: [ok, degraded]
  not: { finding: [FORK, CONTRADICTION] }
now: >-
  The lost cluster cannot be read. The repository holds consistent moments of all its logs, from the continuous archive or
  from restore points. Entries that had not reached the repository were lost with the disks.
doNot:
  - command: wiping an old disk, or discarding a machine of the lost cluster
    because: >-
      an old disk may hold entries that were appended after the last backup. If most of the old disks still exist, start
      the old servers instead, and no restore is needed.
  - command: log create LOG, so that clients find a log
    because: the restore needs that name for the old log, and refuses to overwrite an existing one.
  - command: giving the new cluster the id of the lost one
    because: old servers and clients that return would mix with the new cluster.
steps:
  - do: decide
    id: disks
    phase: activation
    title: Look for the old disks
    why: The backup may be older than the last append. Restarting the servers with their old disks would lose nothing.
    question: Do the disks of the lost cluster still exist?
    options:
      - id: gone
        title: No, they are permanently lost
        consequence: All logs are restored to one moment. Later entries are lost.
      - id: perhaps
        title: Some do, or it is not known yet
        consequence: Nothing is restored now.
        stop: >-
          Nothing was changed. Start the old servers with their disks, and run the guide with the old configuration to see
          what they hold.
    recommended: perhaps
  - do: run
    id: points
    phase: activation
    title: List the moments that can be restored
    why: Each one is consistent across all logs, unless it is listed as incomplete. The newest one loses the fewest entries.
    command: restore-point list
    ifItFails: Nothing was changed. Check the repository's address and credentials.
    undo: There is nothing to undo, because this step only reads.
  - do: ask
    id: point
    phase: recovery
    title: Choose a moment
    why: Choose latest, unless the data was already damaged by then. A time selects the last moment up to that time.
    question: Which moment (latest, a restore point, 2026-03-01T14:05:00Z, or 10 minutes ago)?
    of: moment
  - do: run
    id: restore
    phase: recovery
    title: Restore all logs to that moment
    why: >-
      The empty servers are admitted, and receive the entries. Each log accepts appends as soon as it is complete.
      The plan shows the position from which entries are lost.
    command: restore --to ${point}
    needs: { logs: none }
    verify: { logs: some, writable: true }
    ifItFails: Every visible log is complete. Resume the run to restore the remaining logs.
    undo: Empty the servers and the MetaStore again. The backups of the lost cluster are not changed.
  - do: run
    id: read
    phase: reconstitution
    title: Read everything back
    why: Every copy is compared with the others.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - Give your clients the new configuration. The old one points to the lost servers.
  - Restore any state that applications keep outside the logs, from copies that are no newer than the restored moment.
  - Archive the new cluster with `vlog-dr backup --follow`.
