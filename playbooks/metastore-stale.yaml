schemaVersion: 1
id: metastore-stale
title: The MetaStore holds an old map, such as a stale backup
symptom: >
  The register is older than what servers, the repository or this machine know. Somebody put an old backup of the MetaStore
  back, or a member came back that had missed the last changes, or a recovery stopped before it had written every register.
severity: critical
drivers: [native]
minutes: { least: 3, most: 15 }
appliesWhen: { finding: METASTORE_STALE, not: { finding: [FORK, CONTRADICTION, METASTORE_UNREACHABLE] } }
now: >
  The entries are on the LogServers. The map in the MetaStore does not know the newest of them. Clients that run go on
  with the map that they know; a client that starts now reads the old one, and does not find the newest entries.
doNot:
  - command: reconfigure, on top of the old map
    because: it would be built beside the loglets that exist, and hide their entries. It is refused as far as it is noticed.
  - command: restoring a still older or a newer backup by hand
    because: any backup ends before the newest entries. The LogServers know where the log really ends.
  - command: starting new clients
    because: they would begin from the old map. Those that run are better informed.
steps:
  - do: run
    id: snapshots
    phase: activation
    title: Look at the backups that there are
    when: { backup: some }
    why: >
      They may be stale too, and that is no harm: a snapshot is evidence of what was installed up to its version, never of
      where the log ends. A broken one is left out. It reads only.
    command: backups verify
    exits: [0, 3, 4, 5]
    ifItFails: Nothing was changed. The rebuild works from the LogServers also where the backups are of no use.
    undo: Nothing to undo, it only reads.
  - do: run
    id: rebuild
    phase: recovery
    title: Complete the map from the LogServers
    why: >
      The chain is made again from what the LogServers hold, the old register being evidence among other. It is installed
      over exactly the value that the register holds now, under a new generation, so that whoever still works from the old
      map is refused from then on.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_STALE }
    consents:
      accept-loss: >
        The log goes on with what the servers that answer hold. Entries that only the silent servers hold are given up,
        also acknowledged ones, and the loss is written into the chain.
      accept-unproven: >
        Something could not be shown, and the plan says what. If it is otherwise than assumed, entries may be missing or
        hidden. Bringing one of the named servers back, with its old disk, settles it.
      old-metastore-destroyed: >
        You state that no other copy of the MetaStore can write: the one that the old backup replaced is destroyed, or cut
        off from the LogServers.
    verify: { not: { finding: [METASTORE_STALE, METASTORE_LOST] } }
    ifItFails: >
      Servers may be fenced already: that loses nothing, and appends go on. The register holds what it held, or the new
      chain, never a mixture. Running it again ends the same.
    undo: >
      Install another chain again under a still higher generation: `rebuild-metastore --from-loglets --from-metastore OLD`.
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
    when: { finding: [BACKUP_BEHIND, BACKUP_MISSING], backup: some }
    why: What the repository holds is as old as what caused this. The next disaster must find the new map.
    command: backup
    exits: [0]
    ifItFails: The log works. The repository proves less until a snapshot is written.
    undo: Nothing to undo, it only adds snapshots.
afterwards:
  - Find out who put the old copy back, and write down that a MetaStore is never restored by hand.
  - "`vlog-dr backup --follow` keeps the repository at the newest version."
