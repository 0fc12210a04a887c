schemaVersion: 1
id: restore-in-place
title: All disks and the MetaStore are lost - restore each log from its backup
symptom: The servers run on new disks, and either no consistent moment covers the backed-up entries, or new logs must be kept.
severity: critical
drivers: [native]
minutes: { least: 10, most: 240 }
appliesWhen:
  finding: ENTRIES_ONLY_IN_REPOSITORY
  not: { finding: [FORK, CONTRADICTION] }
now: >-
  No backed-up entry can be read from the servers. The repository holds the chains, and the entries that `backup` has saved. The
  cluster keeps its id, and each log continues after its last backed-up entry. Unlike a restore point, those ends are not one
  consistent moment.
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
    why: The backup is older than the last append. Restarting the servers with their old disks would lose nothing.
    question: Do the old disks still exist?
    show: servers
    options:
      - id: restore
        formerly: gone
        title: No, they are permanently lost
        consequence: The logs are restored from the repository. Entries after the last backup are lost.
      - id: perhaps
        title: Some do, or it is not known yet
        consequence: Nothing is restored now.
        stop: Nothing was changed. Start the servers with their old disks, and run `vlog-dr guide` again.
    recommended: perhaps
  - do: run
    id: admit
    phase: recovery
    title: Admit the new disks
    when: { finding: SERVER_UNADMITTED }
    why: A new store accepts no entries until it has the cluster's generation.
    command: admit --all
    needs: { finding: SERVER_UNADMITTED }
    verify: { not: { finding: SERVER_UNADMITTED } }
    ifItFails: Some stores have not joined the cluster. Nothing else was changed.
    undo: Remove the server with `vlog-dr retire SERVER`.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the chains from the backups
    why: >-
      The chains say which segment holds each position. No server can confirm that the newest backup has the last segment, or
      where that segment ended, so the plan is unproven and states a loss.
    command: rebuild-metastore --from-loglets --from-backup
    needs: { finding: METASTORE_LOST, not: { finding: [FORK, CONTRADICTION] } }
    consents:
      accept-loss: >-
        Entries that were appended after the last backup are given up. The backed-up entries are also listed as lost, because
        no server has them, but the next step restores them.
      accept-unproven: The log may have had a later segment than the newest backup shows. Its entries were lost with the disks.
      old-metastore-destroyed: >-
        You confirm that the old MetaStore can no longer accept writes. If that is not true, two control planes may extend the
        log in different ways.
    verify: { not: { finding: METASTORE_LOST } }
    ifItFails: The repository has lost nothing. It is safe to run the step again.
    undo: This cannot be undone. An old disk that turns up later can still supply the positions that it holds.
  - do: run
    id: restore
    phase: recovery
    title: Make the backed-up entries readable
    when: { finding: [SEGMENT_UNREADABLE, SEGMENT_LOST] }
    why: Every object is checked. Readers then read those positions directly from the repository.
    command: restore ${log}
    each: { of: log, partial: true, finding: [SEGMENT_UNREADABLE, SEGMENT_LOST] }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    consents:
      accept-loss: The positions that the plan lists are not in the repository either, and are recorded as lost.
    ifItFails: The logs take appends, but their old positions cannot be read yet. Resume the playbook.
    undo: There is no need to undo this. Copies that return are used again.
  - do: run
    id: repair
    phase: reconstitution
    title: Copy the restored entries to the LogServers
    when: { finding: SEGMENT_ONLY_IN_REPOSITORY }
    why: Until this is done, the repository holds their only copy. Reads and appends continue meanwhile.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: The entries are still read from the repository. The copies made so far are kept.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: The report lists which positions are present and which are missing.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output lists the affected positions.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: moment
    phase: reconstitution
    title: Record a moment of all logs
    when: { finding: ARCHIVE_MISSING }
    why: After another total loss, `restore --to latest` can then restore all logs at once.
    command: backup
    exits: [0, 3, 4, 5]
    ifItFails: The logs work. Run `vlog-dr backup` again, or start the follower.
    undo: There is nothing to undo, because this step only adds backups.
afterwards:
  - Inform the owners of the data where each log ends. Entries that were appended after its last backup are lost.
  - when: { finding: SEGMENT_ONLY_IN_REPOSITORY }
    text: Keep the repository. It holds the only copy of some entries until `vlog-dr repair --apply` has succeeded.
  - Keep `vlog-dr backup --follow` running, so that all logs can be restored to one moment.
