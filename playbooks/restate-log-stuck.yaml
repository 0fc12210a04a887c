schemaVersion: 1
id: restate-log-stuck
title: "Restate: a log is stuck after a failed reconfiguration"
symptom: A log's last loglet is sealed and has no successor. Calls to its partition time out, while other partitions work.
severity: critical
drivers: [restate]
minutes: { least: 1, most: 10 }
appliesWhen:
  finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE]
  metaStore: [ok, degraded]
  not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] }
now: >-
  No record is lost. An operator, a tool or Restate itself started to move the log and sealed it. The new segment never
  reached the chain, because the metadata store was unavailable or the process died.
doNot:
  - command: restarting the nodes
    because: a seal is permanent by design, and survives a restart. The restart would also interrupt the other partitions.
  - command: restatectl logs reconfigure, while the metadata store is down
    because: that is how a log gets stuck. `vlog-dr reconfigure` first checks that the store accepts writes.
  - command: rebuild-metastore
    because: the metadata is intact, and the store accepts writes. There is nothing to rebuild.
steps:
  - do: decide
    id: copies
    phase: activation
    title: Are there enough log-servers for the settings?
    why: >-
      A new segment needs one log-server for each copy. Restate immediately seals a segment that has fewer copies than its
      settings require, so a log that is moved to too few log-servers gets stuck again within seconds.
    question: Are as many log-servers running as default-replication (see `restatectl config get`) requires?
    options:
      - id: as-set
        title: Yes - use the configured number of copies
        consequence: The log continues in a new segment, as if the reconfiguration had succeeded.
      - id: fewer
        title: No - continue with fewer copies for now
        consequence: >-
          The replication setting is lowered, and then the log continues. Records have fewer copies until you raise it
          again. With one copy, losing another log-server loses records.
    recommended: as-set
  - do: ask
    id: replication
    phase: recovery
    title: How many copies from now on?
    when: { answer: { copies: fewer } }
    why: Choose at most the number of running log-servers. The setting applies to all logs until you raise it again.
    question: Number of copies of each record (1 or more)
    of: text
  - do: run
    id: finish
    phase: recovery
    title: Add a new segment after the sealed one
    when: { answer: { copies: as-set } }
    why: &why >-
      The log-servers settle the end of the sealed loglet, and a new segment on the reachable log-servers is added to the
      chain. If Restate does this at the same moment, one of the two wins, and both see the same log.
    command: reconfigure ${log}
    each: &each { of: log, partial: true, finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE] }
    needs:
      &needs {
        finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE],
        metaStore: [ok, degraded],
        not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] },
      }
    verify: &verify { writable: true }
    ifItFails: &fails >-
      No record is lost. If the plan says that too few log-servers are left, start more and resume, or run the playbook
      again and choose fewer copies.
    undo: &undo This cannot be undone, but it is harmless. The log continues from the end of the old segment.
  - do: run
    id: finish-with-fewer
    phase: recovery
    title: Lower the replication, and add a new segment after the sealed one
    when: { answer: { copies: fewer } }
    why: *why
    command: reconfigure ${log} --replication ${replication}
    each: *each
    needs: *needs
    verify: *verify
    ifItFails: *fails
    undo: *undo
  - do: run
    id: verify
    phase: reconstitution
    title: Compare the chains with the log-servers
    why: >-
      This checks that the log-servers have every segment's records, that every node has the new chain, and that every
      partition has a leader.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. If nodes were declared lost earlier, the output lists the records that no log-server has.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the chain
    when: { finding: BACKUP_BEHIND }
    why: The chain in the repository lacks the new segment.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - If you lowered the number of copies, start more log-servers and then run `restatectl config set --log-replication 2`.
  - Find out what started the reconfiguration, and why the metadata store did not accept it.
