schemaVersion: 1
id: metastore-stale
title: The MetaStore holds outdated chains, such as an old backup
symptom: >-
  A register is older than the servers, the repository or this machine's cache. An old backup was restored, a member missed
  the latest changes, or a recovery stopped before it had written every register.
severity: critical
drivers: [native]
minutes: { least: 3, most: 15 }
appliesWhen: { finding: METASTORE_STALE, not: { finding: [FORK, CONTRADICTION, METASTORE_UNREACHABLE] } }
now: >-
  The entries are on the LogServers, but the chain in the MetaStore does not include the newest ones. Running clients
  continue with their cached chain. A client that starts now reads the old chain and does not find the newest entries.
doNot:
  - command: reconfigure, while the chain is outdated
    because: the new loglet would bypass the existing ones and hide their entries. The command refuses if it can detect this.
  - command: restoring another backup by hand
    because: any backup may lack the newest loglets. Only the LogServers know where the log really ends.
  - command: starting new clients
    because: they would use the outdated chain. Running clients already have a newer one.
steps:
  - do: run
    id: snapshots
    phase: activation
    title: Check the backups
    when: { backup: some }
    why: >-
      Outdated snapshots do no harm. A snapshot is evidence of the loglets installed up to its version, and never of where
      the log ends. The rebuild skips damaged snapshots. This step only reads.
    command: backups verify --no-data
    exits: [0, 3, 4, 5]
    ifItFails: Nothing was changed. The rebuild can use the LogServers even if the backups are unusable.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: rebuild
    phase: recovery
    title: Complete the chains from the LogServers
    why: >-
      Each chain is rebuilt from the LogServers, with the old register as additional evidence. It is installed only if the
      register is still unchanged, and under a new generation, so that changes based on the old chain are refused.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_STALE }
    consents:
      accept-loss: >-
        The log continues with the entries on the reachable servers. Entries that exist only on unreachable servers are
        given up, even if they were acknowledged, and the loss is recorded in the chain.
      accept-unproven: >-
        Part of the plan could not be proven; the plan says which part. If its assumption is wrong, entries may be missing
        or hidden. Bringing back one of the named servers with its old disk would settle it.
      old-metastore-destroyed: >-
        You confirm that no other copy of the MetaStore can accept writes. The one that the old backup replaced is
        destroyed, or cut off from the LogServers.
    verify: { not: { finding: [METASTORE_STALE, METASTORE_LOST] } }
    ifItFails: >-
      Some servers may already be fenced. That loses nothing and stops no append. Each register holds either its old value
      or the new chain, never a mixture. It is safe to run the step again.
    undo: >-
      To install a different chain under a still higher generation, run
      `rebuild-metastore --from-loglets --from-metastore OLD`.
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
    when: { finding: [BACKUP_BEHIND, BACKUP_MISSING], backup: some }
    why: The repository may be as outdated as the register was. A later recovery will need the new chains.
    command: backup --no-data
    exits: [0]
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
afterwards:
  - Find out how the old copy was restored, and note in your runbook that a MetaStore must never be restored by hand.
  - Run `vlog-dr backup --follow` to keep the repository up to date.
