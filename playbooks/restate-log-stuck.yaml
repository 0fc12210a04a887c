schemaVersion: 1
id: restate-log-stuck
title: "Restate: a log is stuck after a reconfiguration that failed"
symptom: >
  A log's last loglet is sealed and its chain has no successor; calls to its partition time out, other partitions work.
severity: critical
drivers: [restate]
minutes: { least: 1, most: 10 }
appliesWhen:
  finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE]
  metaStore: [ok, degraded]
  not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] }
now: >
  No record is lost. Somebody (a person, a tool, Restate itself) began to move the log: it was sealed on the log-servers, and the
  new segment never got into the chain, because the metadata store was away at that moment or whoever did it died.
doNot:
  - command: restarting the nodes
    because: a seal is for good, by design, and a restart keeps it. Meanwhile the other partitions stand still too.
  - command: restatectl logs reconfigure, while the metadata store is down
    because: that is how a log gets stuck. `vlog-dr reconfigure` proves first that the store takes writes.
  - command: rebuild-metastore
    because: the map is whole, and the store takes writes. There is nothing to rebuild.
steps:
  - do: decide
    id: copies
    phase: activation
    title: Are there enough log-servers for the settings?
    why: >
      A new segment needs as many log-servers as it has copies. Restate ends a segment again at once that has less than its own
      settings ask for: a log that was moved to too few log-servers is stuck again seconds later.
    question: Do as many log-servers run as default-replication (or `restatectl config get`) asks for?
    options:
      - id: as-set
        title: Yes - the new segment has as many copies as the settings say
        consequence: The log goes on in a new segment, as if the reconfiguration had succeeded.
      - id: fewer
        title: No - go on with fewer copies for now
        consequence: >
          The settings are lowered first, then the log goes on. Records have fewer copies until you raise them again. With one
          copy, the next lost log-server loses records.
    recommended: as-set
  - do: ask
    id: replication
    phase: recovery
    title: How many copies from now on?
    when: { answer: { copies: fewer } }
    why: As many as there are log-servers that run, or fewer. It is for all logs, and for now.
    question: Copies of each record, with the log-servers that run (1, or more)
    of: text
  - do: run
    id: finish
    phase: recovery
    title: Put a new segment behind the sealed one
    when: { answer: { copies: as-set } }
    why: &why >
      What was begun is finished: the end of the sealed loglet is settled by its log-servers, and a new segment goes into the chain
      on those that answer. If Restate does it by itself at the same moment, one of the two wins, and both see the same log.
    command: reconfigure ${log}
    each: &each { of: log, finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE] }
    needs:
      &needs {
        finding: [LOG_STUCK_SEALED, LOG_NOT_WRITABLE],
        metaStore: [ok, degraded],
        not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] },
      }
    verify: &verify { writable: true }
    ifItFails: &fails >
      No record is lost by it. If too few log-servers are left for so many copies, the plan says so: start more and resume, or
      begin the playbook again and answer its first question differently.
    undo: &undo It cannot be undone, and need not be. The log goes on where the old segment ended.
  - do: run
    id: finish-with-fewer
    phase: recovery
    title: Lower the settings, and put a new segment behind the sealed one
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
    title: Hold the chains against the log-servers
    why: Every segment's records are looked for on the log-servers, every node must have the new chain, every partition a leader.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing is changed by it. It names records that no log-server has any more, if nodes were declared lost before.
    undo: Nothing to undo, it only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the chain up
    when: { finding: BACKUP_BEHIND }
    why: The repository has the chain without the new segment.
    command: backup
    ifItFails: The cluster works. A recovery knows less until a backup is written.
    undo: Nothing to undo, it only adds a backup.
afterwards:
  - "Copies that were lowered are for now: start log-servers, then `restatectl config set --log-replication 2`."
  - Find out who began the reconfiguration, and why the store did not take it.
