schemaVersion: 1
id: metastore-lost-backup
title: The MetaStore is lost, and there are backups of it
symptom: >-
  A register is empty or unreadable, or the MetaStore is unreachable and its data is lost. Reconfigurations fail, but
  appends usually continue.
severity: critical
drivers: [native]
minutes: { least: 3, most: 15 }
appliesWhen:
  any:
    - { finding: [METASTORE_LOST, REGISTER_UNREADABLE], backup: some }
    - { finding: METASTORE_UNREACHABLE, metaStoreKind: file, backup: some }
  not: { finding: [FORK, CONTRADICTION, ENTRIES_ONLY_IN_REPOSITORY] }
now: >-
  The chains are lost, but the entries are still on the LogServers. Running clients keep appending with their cached chains.
  The repository holds earlier versions of the chains. The newest snapshot may be out of date, so the rebuild completes it
  from the LogServers.
doNot:
  - command: log create LOG
    because: that would start a second log with the same name. The command refuses; do not work around it.
  - command: restarting clients
    because: running clients keep appending with their cached chain, but a newly started client may find no chain.
  - command: writing a snapshot back into the MetaStore by hand
    because: >-
      that would undo the reconfigurations since the snapshot, and hide the entries appended since then. The rebuild reads
      the snapshots itself and completes them.
  - command: backups prune, or deleting snapshots
    because: they are evidence until the recovery has been verified.
  - command: wiping a LogServer that looks empty
    because: even an empty old disk helps to prove where the log ends. A new disk does not.
steps:
  - do: run
    id: snapshots
    phase: activation
    title: Check the backups
    why: >-
      A damaged or forged snapshot must not be used as evidence. The rebuild skips such snapshots, and this read-only check
      shows in advance how many are usable.
    command: backups verify --no-data
    exits: [0, 3, 4, 5]
    ifItFails: Nothing was changed. The rebuild can use the LogServers even if the backups are unusable.
    undo: There is nothing to undo, because this step only reads.
  - do: manual
    id: reachable
    phase: activation
    title: Start a MetaStore at the configured address
    when: { finding: METASTORE_UNREACHABLE }
    why: >-
      The rebuild needs a MetaStore to write the chains to. If the old data still exists, start the MetaStore with it, and
      no rebuild is needed. Otherwise start an empty one.
    instruction: |
      If the old data still exists, start the MetaStore as usual.
      Otherwise start an empty one on the machine that has this address:
      `vlog-dr serve metastore --dir new-metastore --host ${metastore-host} --port ${metastore-port}`
      To serve other machines, add the old MetaStore's --tls-cert, --tls-key and --tokens.
      If the old one ran as a service, start that service on an empty directory instead.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed.
    undo: Stop the empty MetaStore.
  - do: ask
    id: snapshot
    phase: activation
    title: Look for a snapshot of etcd or ZooKeeper
    when: { finding: METASTORE_LOST, metaStoreKind: [etcd, zookeeper], registers: none }
    why: >-
      A rebuild restores only the chains. If other applications use this MetaStore, only a snapshot from `etcdctl snapshot
      save`, or from ZooKeeper's data directory, brings their data back.
    question: If you have a snapshot of the old MetaStore, what is its path? (Enter skips this.)
    of: path
    optional: true
  - do: run
    id: restore
    phase: recovery
    title: Create a new cluster from the snapshot
    when: { answered: snapshot }
    why: >-
      The snapshot restores the data of other applications. Its chains may be out of date, so they are completed from the
      LogServers before the new cluster replaces the empty one.
    command: force-new-cluster --snapshot ${snapshot}
    needs: { finding: METASTORE_LOST, not: { finding: [FORK, CONTRADICTION] } }
    verify: { not: { finding: [METASTORE_LOST, METASTORE_STALE] } }
    ifItFails: The snapshot is only read, and no data was deleted. It is safe to run the playbook again.
    undo: The earlier data stays on each host, with the suffix `.old`.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the chains from the LogServers and the backups
    when: { finding: [METASTORE_LOST, REGISTER_UNREADABLE] }
    why: >-
      The plan is made from the reachable LogServers and the repository. For each log, it says whether the rebuilt chain is
      proven to be the lost one, and if not, which servers could settle that. Applying it first fences the old MetaStore, so
      that its later changes are refused. Appends are not interrupted if the last loglet is intact. Logs that cannot be
      rebuilt yet are left out, and you are asked about them afterwards.
    command: rebuild-metastore --from-loglets --from-backup
    needs: { finding: [METASTORE_LOST, REGISTER_UNREADABLE], not: { finding: [FORK, CONTRADICTION] } }
    consents:
      accept-loss: >-
        The log continues with the entries on the reachable servers. Entries that exist only on unreachable servers are
        given up, even if they were acknowledged, and the loss is recorded in the chain. To lose nothing, bring back one of
        the listed sets of servers with their old disks instead.
      accept-unproven: >-
        Part of the plan could not be proven; the plan says which part. If its assumption is wrong, entries may be missing
        or hidden. Bringing back one of the named servers with its old disk would settle it.
      old-metastore-destroyed: >-
        You confirm that the old MetaStore can no longer accept writes, because it is destroyed or cut off from the
        LogServers. If that is not true, two control planes may extend the log in different ways.
    verify: { not: { finding: [METASTORE_LOST, REGISTER_UNREADABLE, METASTORE_STALE] } }
    ifItFails: >-
      Some servers may already be fenced. That loses nothing and stops no append. No register is written until the plan
      has been checked again behind the fence. It is safe to run the step again.
    undo: >-
      If the old MetaStore turns out to be alive, `rebuild-metastore --from-loglets --from-metastore OLD` installs its
      chains again under a higher generation.
  - do: run
    id: repair
    phase: reconstitution
    title: Restore the number of copies
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: >-
      A segment that was sealed while some servers were unreachable has too few copies. Losing another disk could lose
      entries.
    command: repair
    needs: { not: { finding: [METASTORE_LOST, REGISTER_UNREADABLE, FORK, CONTRADICTION] } }
    ifItFails: No data is lost, and the log works. The segments stay under-replicated until their servers return.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: >-
      The rebuilt chains are compared with every copy of every entry. Trimming and the collection of unused loglets are
      allowed again only after this check.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: Nothing is deleted until the check passes. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only reads, and then allows trimming again.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: [BACKUP_BEHIND, BACKUP_MISSING] }
    why: The repository has only the metadata from before this recovery. A later recovery will need the new version.
    command: backup --no-data
    exits: [0]
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
afterwards:
  - when: { finding: SERVER_UNREACHABLE }
    text: When the unreachable servers return, run `vlog-dr guide`. They must be fenced before they are used.
  - If the snapshots were out of date, run `vlog-dr backup --follow`. It saves every change of a chain as it happens.
