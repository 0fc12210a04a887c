schemaVersion: 1
id: metastore-majority-lost
title: The majority of the MetaStore is lost
symptom: >-
  More than half of the members of the etcd or ZooKeeper MetaStore are lost or unreachable. Reconfigurations fail, but
  appends continue.
severity: critical
drivers: [native]
minutes: { least: 5, most: 30 }
appliesWhen:
  {
    finding: [METASTORE_UNREACHABLE, METASTORE_STARTED_EMPTY],
    metaStoreKind: [etcd, zookeeper],
    not: { finding: [FORK, CONTRADICTION] },
  }
now: >-
  The chains cannot be read or changed. The entries are safe on the LogServers, and running clients keep appending. However,
  if a LogServer fails now, no log can be moved off it. You have time to read each step.
doNot:
  - command: etcd --force-new-cluster
    because: >-
      it keeps the old cluster id, so old members that return can join it or re-form the old majority. It also modifies the
      survivor's only copy.
  - command: restarting a ZooKeeper survivor as a standalone server
    because: its chains may be out of date, and the other members would form a second MetaStore if they returned.
  - command: starting three empty members
    because: the registers would be empty, and every reconfiguration is refused until they are rebuilt.
  - command: restoring last night's snapshot by hand
    because: its old chains would hide the entries in newer loglets.
  - command: deleting the old data directories
    because: they are evidence until the recovery has been verified.
steps:
  - do: decide
    id: members
    phase: activation
    title: Are the members really gone?
    when: { not: { finding: METASTORE_STARTED_EMPTY } }
    why: >-
      If the members can be started with their data, the MetaStore works again and nothing needs to be rebuilt. Use this
      playbook if more than half of the data directories are permanently lost, or if you cannot wait for them.
    question: Can a majority of the members be started again with their data?
    show: members
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the MetaStore responds. Nothing is rebuilt.
        recommendedWhen: { downMembers: intact }
      - id: gone
        title: No, the majority is permanently lost
        consequence: A new cluster is created from a copy of the surviving data, and completed from the LogServers.
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their data
    when: { answer: { members: start-them } }
    why: The MetaStore works again as soon as a majority of its members is running.
    instruction: On each host, start the member as usual with its original data directory.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed. Run the playbook again, and give a different answer to its first question.
    undo: There is nothing to undo.
  - do: run
    id: force
    phase: recovery
    title: Create a new cluster from the surviving data
    when:
      any:
        - { finding: METASTORE_UNREACHABLE, answer: { members: gone } }
        - { finding: METASTORE_STARTED_EMPTY }
    why: >-
      Every survivor is copied first. The best copy is restored as a new cluster that old members cannot take over, and is
      completed from the LogServers. Only then is the cluster opened at the old addresses, on all of its
      members. If vlog-dr cannot start the processes itself, it prints the commands for each host and waits until they take
      effect.
    command: force-new-cluster
    needs: { finding: [METASTORE_UNREACHABLE, METASTORE_STARTED_EMPTY], metaStoreKind: [etcd, zookeeper] }
    consents:
      accept-loss: >-
        The log continues with the entries on the reachable LogServers. Entries that exist only on unreachable LogServers
        are given up, even if they were acknowledged, and the loss is recorded in the chain.
      accept-unproven: >-
        Part of the plan could not be proven; the plan says which part. If its assumption is wrong, entries may be missing
        or hidden. Bringing back one of the named servers with its old disk would settle it.
      old-metastore-destroyed: >-
        You confirm that every old member that this machine cannot reach is either stopped, or cut off from the LogServers
        and the clients. If that is not true, two control planes may extend the log in different ways.
    verify:
      { not: { finding: [METASTORE_UNREACHABLE, METASTORE_STARTED_EMPTY, METASTORE_LOST, METASTORE_STALE] } }
    ifItFails: >-
      Until the new cluster is opened, only copies are used and the old members are untouched. Old directories are moved
      aside and never deleted. It is safe to run the step again.
    undo: >-
      The old directories are kept next to the new ones, with the suffix `.old`. Once the generation has been raised, the
      LogServers refuse the old members, so going back requires another recovery.
  - do: run
    id: repair
    phase: reconstitution
    title: Restore the number of copies
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: >-
      A segment that was sealed while some servers were unreachable has too few copies. Losing another disk could lose
      entries.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: No data is lost, and the log works. The segments stay under-replicated until their servers return.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: >-
      The new chains are compared with every copy of every entry. Trimming and the collection of unused loglets are allowed
      again only after this check.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: Nothing is deleted until the check passes. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only reads, and then allows trimming again.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: BACKUP_BEHIND }
    why: The repository has only the metadata from before this recovery. A later recovery will need the new version.
    command: backup --no-data
    exits: [0]
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
afterwards:
  - Stop any old members that return. They cannot change a log, but clients could read old chains from them.
  - when: { metaStoreKind: zookeeper }
    text: An old member may rejoin once its old data has been moved aside.
