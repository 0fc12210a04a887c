schemaVersion: 1
id: under-replicated
title: After a recovery - repair to health
symptom: Ended segments have fewer whole copies than they should, or a recovery has not been verified yet.
severity: warning
drivers: [native]
minutes: { least: 2, most: 60 }
appliesWhen:
  finding: [SEGMENT_UNDER_REPLICATED, RECOVERY_NOT_VERIFIED]
  metaStore: [ok, degraded]
  writable: true
  not: { finding: [METASTORE_STALE, FORK, CONTRADICTION, SEGMENT_LOST, SEGMENT_UNREADABLE] }
now: >
  The log works, and everything can be read. Some segments are on fewer servers than promised: the next lost disk could
  matter. After a recovery nothing is trimmed or collected until everything has been read back.
doNot:
  - command: log trim, to be rid of thin segments
    because: it gives entries up for good. Copying them is cheaper.
  - command: retire of a server whose copies are needed
    because: it is refused where it holds the only copy. Repair first.
steps:
  - do: run
    id: repair
    phase: reconstitution
    title: Copy what is missing
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: >
      Each copy that is not whole is completed from those that are. What a replaced disk held is copied to another server.
      Servers that do not answer are named: they may return with what they hold.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    ifItFails: Nothing is lost by it. What was copied stays.
    undo: Nothing to undo, it only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: Every copy of every entry is read. Where nothing is lost, trimming and collecting are allowed again.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: Nothing is deleted while this fails. The list says which positions, on which servers.
    undo: Nothing to undo, it only reads, and lifts the freeze.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the map up
    when: { finding: BACKUP_BEHIND }
    why: The next disaster must find the newest map.
    command: backup
    exits: [0]
    ifItFails: The log works. The repository proves less until a snapshot is written.
    undo: Nothing to undo, it only adds snapshots.
afterwards:
  - when: { finding: SERVER_UNREACHABLE }
    text: "A server that never returns: `vlog-dr repair --replace SERVER --apply` copies what it held to others. `vlog-dr retire SERVER` records that it is gone."
