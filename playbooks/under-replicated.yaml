schemaVersion: 1
id: under-replicated
title: After a recovery - restore full redundancy
symptom: Segments have too few complete copies, or a recovery has not been verified yet.
severity: warning
drivers: [native]
minutes: { least: 2, most: 60 }
appliesWhen:
  finding:
    [
      SEGMENT_UNDER_REPLICATED,
      SEGMENT_ONLY_IN_REPOSITORY,
      COPIES_UNRECORDED,
      COPY_SHORT,
      RECOVERY_NOT_VERIFIED,
    ]
  metaStore: [ok, degraded]
  writable: true
  not:
    {
      finding:
        [METASTORE_STALE, FORK, CONTRADICTION, SEGMENT_LOST, SEGMENT_UNREADABLE, RESTORED_ENTRIES_UNREADABLE],
    }
now: >-
  The log works, and every entry has a copy. Some segments have too few copies, so losing another disk could lose entries.
  After a recovery, nothing is trimmed or collected until everything has been read back.
doNot:
  - command: log trim, to get rid of under-replicated segments
    because: it permanently deletes the entries. Copy them instead.
  - command: retiring a server whose copies are needed
    because: the command refuses if the server holds the only copy. Repair first.
steps:
  - do: run
    id: repair
    phase: reconstitution
    title: Copy the missing entries
    when: { finding: [SEGMENT_UNDER_REPLICATED, SEGMENT_ONLY_IN_REPOSITORY, COPIES_UNRECORDED] }
    why: >-
      Each incomplete copy is completed from the others, and the copies of a replaced disk are recreated on another server.
      Restored segments are copied from the repository.
      Unreachable servers are only listed, because they may still return with their data.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    ifItFails: No data is lost. The copies made so far are kept.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: >-
      A copy of a last loglet that lacks acknowledged entries is completed. Then every copy of every entry is read. If nothing
      is lost, trimming and collection are allowed again.
    command: verify --apply
    verify: { not: { finding: [RECOVERY_NOT_VERIFIED, COPY_SHORT] } }
    ifItFails: Nothing is deleted until the check passes. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only adds missing entries, reads, and allows trimming again.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the metadata
    when: { finding: BACKUP_BEHIND }
    why: A later recovery will need the newest chains.
    command: backup --no-data
    exits: [0]
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
afterwards:
  - when: { finding: SERVER_UNREACHABLE }
    text: >-
      If a server will never return, run `vlog-dr repair --replace SERVER --apply` to recreate its copies elsewhere, and
      then `vlog-dr retire SERVER`.
