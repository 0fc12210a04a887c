schemaVersion: 1
id: metastore-split
title: The members of the MetaStore form several clusters
symptom: >-
  The members of etcd or ZooKeeper answer, but do not share their data. Old members have returned after a recovery, or a
  member was restored or started by itself.
severity: critical
drivers: [native]
minutes: { least: 3, most: 20 }
appliesWhen: { finding: METASTORE_SPLIT, not: { finding: [FORK, CONTRADICTION] } }
now: >-
  The entries are safe on the LogServers, and running clients keep appending. However, no log can be reconfigured, so one
  failed LogServer can stop a log. Other applications may be writing to each of the clusters.
doNot:
  - command: keeping the cluster that has more members
    because: after a recovery, the larger cluster is often the outdated one.
  - command: deleting the data of a member
    because: it may hold the only copy of keys that other applications wrote there.
steps:
  - do: run
    id: force
    phase: recovery
    title: Join all members to the current cluster
    why: >-
      The plan keeps the data with the newest chains, and checks it against the LogServers. The other members are stopped, and
      join without their data. If they hold keys that would be lost, the plan asks first.
    command: force-new-cluster
    needs: { finding: METASTORE_SPLIT }
    verify:
      { metaStore: [ok, degraded], not: { finding: [METASTORE_SPLIT, METASTORE_LOST, METASTORE_STALE] } }
    ifItFails: >-
      No data was deleted. If the plan cannot use a host, correct the setting that it names, or stop that member. It is safe
      to run the step again.
    undo: The old data stays on each host, with the suffix `.old`. Do not start a member on it again.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    when: { finding: RECOVERY_NOT_VERIFIED }
    why: The rebuilt chains are compared with every copy of every entry. Trimming is allowed again only after this check.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: Nothing is deleted until the check passes. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only reads, and then allows trimming again.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the chains
    when: { finding: BACKUP_BEHIND }
    why: The follower may have been reading the outdated cluster.
    command: backup --no-data
    exits: [0]
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
afterwards:
  - Restart other applications that use this MetaStore, because they may have read from the outdated cluster.
