schemaVersion: 1
id: metastore-lost-backup
title: The MetaStore is lost, and there are backups of it
symptom: >
  The MetaStore answers and its register is empty or unreadable, or it does not answer and its data is gone;
  reconfigurations fail, appends usually go on.
severity: critical
drivers: [native]
minutes: { least: 3, most: 15 }
appliesWhen:
  any:
    - { finding: [METASTORE_LOST, REGISTER_UNREADABLE], backup: some }
    - { finding: METASTORE_UNREACHABLE, metaStoreKind: file, backup: some }
  not: { finding: [FORK, CONTRADICTION] }
now: >
  The map of the log is lost, its entries are not: they are on the LogServers. Clients that run go on appending on the
  chain that they know. The repository holds earlier versions of the map. They are evidence: the newest one may be older
  than the log, and what it does not know comes from the LogServers.
doNot:
  - command: log create LOG
    because: a second first loglet would be a second log of that name. It is refused; do not look for a way round.
  - command: restarting clients
    because: they append on the chain that they have cached. A client that starts now finds no chain.
  - command: writing a snapshot back into the MetaStore by hand
    because: >
      reconfigurations since that snapshot would be undone, and the entries appended since hidden. The rebuild below reads
      the snapshots by itself and completes them.
  - command: backups prune, or deleting snapshots
    because: they are evidence until the recovery is verified.
  - command: wiping a LogServer that looks empty
    because: every old disk is a witness. A new one proves nothing.
steps:
  - do: run
    id: snapshots
    phase: activation
    title: Look whether the backups are sound
    why: >
      A damaged or forged snapshot must not be taken for evidence. The rebuild leaves broken ones out; this tells you
      beforehand how much the repository can prove. It reads only.
    command: backups verify
    exits: [0, 3, 4, 5]
    ifItFails: Nothing was changed. The rebuild works from the LogServers also where the backups are of no use.
    undo: Nothing to undo, it only reads.
  - do: manual
    id: reachable
    phase: activation
    title: Have a MetaStore at the configured address
    when: { finding: METASTORE_UNREACHABLE }
    why: >
      A rebuild needs a place to write the map to. If the old data still exists, start the MetaStore with it, and
      nothing needs to be rebuilt. If it is gone, start an empty one.
    instruction: |
      With its old data:  start it as always.
      Its data is gone:   start an empty one, on the machine that has this address:
      `vlog-dr serve metastore --dir new-metastore --host ${metastore-host} --port ${metastore-port}`
      For other machines it needs --tls-cert, --tls-key and --tokens, too: those of the old one.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed. Appends go on.
    undo: Stop the empty MetaStore again.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the map from the LogServers and the backups
    when: { finding: [METASTORE_LOST, REGISTER_UNREADABLE] }
    why: >
      Every LogServer that answers is asked what it holds, and the repository is read. The plan says for each log whether the rebuilt map is proven
      to be the lost one, and if not, whose answer would settle it. Applying it fences the old MetaStore first:
      whatever it tries from then on is refused. Appends are not interrupted where the last loglet is whole. Logs that cannot
      be rebuilt as they stand are left out at first: then you are asked about them alone.
    command: rebuild-metastore --from-loglets --from-backup
    needs: { finding: [METASTORE_LOST, REGISTER_UNREADABLE], not: { finding: [FORK, CONTRADICTION] } }
    consents:
      accept-loss: >
        The log goes on with what the servers that answer hold. Entries that only the silent servers hold are given up,
        also acknowledged ones, and the loss is written into the chain. Bringing one of the named sets of servers back,
        with its old disk, loses nothing.
      accept-unproven: >
        Something could not be shown, and the plan says what. If it is otherwise than assumed, entries may be missing
        or hidden. Bringing one of the named servers back, with its old disk, settles it.
      old-metastore-destroyed: >
        You state that nothing can write to the old MetaStore any more: destroyed, or cut off from the LogServers. If
        that is not true, two control planes may extend the log, each its own way.
    verify: { not: { finding: [METASTORE_LOST, REGISTER_UNREADABLE, METASTORE_STALE] } }
    ifItFails: >
      Servers may be fenced already: that loses nothing, and appends go on. No register is written before the plan has
      been checked again behind the fence. Running it again ends the same.
    undo: >
      If it was a mistake and the old MetaStore is alive: `rebuild-metastore --from-loglets --from-metastore OLD`
      installs its chain again under a higher generation.
  - do: run
    id: repair
    phase: reconstitution
    title: Make the copies whole again
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: A sealed tail that only some servers held has fewer copies than promised. The next lost disk could matter.
    command: repair
    needs: { not: { finding: [METASTORE_LOST, REGISTER_UNREADABLE, FORK, CONTRADICTION] } }
    ifItFails: Nothing is lost by it. The log works; copies stay fewer until their servers return.
    undo: Nothing to undo, it only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: >
      The rebuilt map is held against every copy of every entry. Only then trimming and collecting are allowed again.
    command: verify --apply
    verify: { not: { finding: RECOVERY_NOT_VERIFIED } }
    ifItFails: >
      Nothing is deleted while this fails. The list says which positions, on which servers.
    undo: Nothing to undo, it only reads, and lifts the freeze.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the new map up
    when: { finding: [BACKUP_BEHIND, BACKUP_MISSING] }
    why: The repository holds the old map and not the new one. The next disaster must find the new one.
    command: backup
    exits: [0]
    ifItFails: The log works. The repository proves less until a snapshot is written.
    undo: Nothing to undo, it only adds snapshots.
afterwards:
  - when: { finding: SERVER_UNREACHABLE }
    text: "Servers that are silent: `vlog-dr guide` when they return. They must be fenced before anybody uses them."
  - "If the snapshots were behind: `vlog-dr backup --follow` writes every change of the map as it is made."
