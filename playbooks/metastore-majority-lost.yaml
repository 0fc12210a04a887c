schemaVersion: 1
id: metastore-majority-lost
title: The majority of the MetaStore is lost
symptom: >
  The etcd behind the MetaStore does not answer: more than half of its members are gone or silent; reconfigurations fail,
  appends go on.
severity: critical
drivers: [native]
minutes: { least: 5, most: 30 }
appliesWhen: { finding: METASTORE_UNREACHABLE, metaStoreKind: etcd, not: { finding: [FORK, CONTRADICTION] } }
now: >
  The map cannot be read or changed. Entries are safe on the LogServers, and clients that run go on appending. What stops is
  change: no log can be moved off a server that fails next. There is time to read.
doNot:
  - command: etcd --force-new-cluster
    because: >
      the old cluster id stays, so old members that come back join it or form the old majority again, and the survivor's
      only copy is changed.
  - command: starting three empty members
    because: clients meet an empty map, and every reconfiguration is refused until it is filled.
  - command: restoring last night's etcd snapshot and going on
    because: old chains over newer loglets hide the entries acknowledged since.
  - command: deleting the old data directories
    because: they are evidence until the recovery is verified.
steps:
  - do: decide
    id: members
    phase: activation
    title: Are the members really gone?
    why: >
      Members that can be started with their data are no disaster: started, they are the MetaStore again, and nothing
      needs to be rebuilt. This playbook is for when more than half of the data directories will never come back, or nobody
      can wait for them.
    question: Can a majority of the members be started again with their data?
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the MetaStore answers. Nothing is rebuilt.
      - id: gone
        title: No, the majority is gone for good
        consequence: A new cluster is made from a copy of what survived, and completed from the LogServers.
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their data
    when: { answer: { members: start-them } }
    why: With a majority running the MetaStore is whole again.
    instruction: |
      On each host: start etcd as always, with the data directory that it had.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed. Answer this playbook's first question differently.
    undo: Nothing to undo.
  - do: run
    id: force
    phase: recovery
    title: Make a new cluster from what survived
    when: { finding: METASTORE_UNREACHABLE, answer: { members: gone } }
    why: >
      Every survivor is copied first. The best copy is chosen by evidence, restored as a new cluster that old members cannot
      join, held against the LogServers and completed from them; only then it is opened on the old addresses, and members
      are added one by one. Where this tool may not start processes, it prints what to start, host by host, and waits until
      it sees the effect.
    command: force-new-cluster
    needs: { finding: METASTORE_UNREACHABLE, metaStoreKind: etcd }
    consents:
      accept-loss: >
        The log goes on with what the LogServers that answer hold. Entries that only silent LogServers hold are given up, also
        acknowledged ones, and the loss is written into the chain.
      accept-unproven: >
        Something could not be shown, and the plan says what. If it is otherwise than assumed, entries may be missing or
        hidden. Bringing one of the named servers back, with its old disk, settles it.
      old-metastore-destroyed: >
        You state that no old member runs where this machine cannot see it, or that all of them are cut off from the
        LogServers and the clients. If that is not true, two control planes may extend the log, each its own way.
    verify: { not: { finding: [METASTORE_UNREACHABLE, METASTORE_LOST, METASTORE_STALE] } }
    ifItFails: >
      Until the new cluster is opened nothing of the old one has been touched: only copies were used. Old directories are moved
      aside, never deleted. Running it again finds its own work and ends the same.
    undo: >
      The old directories are kept beside the new ones (`.old`). Once the generation is raised the LogServers refuse the old
      members, so going back is another recovery, not a restart.
  - do: run
    id: repair
    phase: reconstitution
    title: Make the copies whole again
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: A sealed tail that only some servers held has fewer copies than promised. The next lost disk could matter.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: Nothing is lost by it. The log works; copies stay fewer until their servers return.
    undo: Nothing to undo, it only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: The new map is held against every copy of every entry. Only then trimming and collecting are allowed again.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: Nothing is deleted while this fails. The list says which positions, on which servers.
    undo: Nothing to undo, it only reads, and lifts the freeze.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the new map up
    when: { finding: BACKUP_BEHIND }
    why: The repository holds the old map and not the new one. The next disaster must find the new one.
    command: backup
    exits: [0]
    ifItFails: The log works. The repository proves less until a snapshot is written.
    undo: Nothing to undo, it only adds snapshots.
afterwards:
  - Old members that come back cannot join and can install nothing. Stop them before anybody reads from them.
  - "`vlog-dr place` says which members may be lost together next time, and where to put them."
