schemaVersion: 1
id: loglet-unsealable
title: The last loglet of a log cannot be sealed
symptom: >-
  The log accepts no appends, and its end is unknown. So many members of the last loglet are unreachable that they alone
  could hold acknowledged entries.
severity: critical
drivers: [native]
minutes: { least: 3, most: 60 }
appliesWhen:
  { finding: LOGLET_UNSEALABLE, metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
now: >-
  All entries before the last loglet can be read. The newest entries may exist only on the unreachable servers. Waiting for
  those servers loses nothing, but continuing without them may lose acknowledged entries.
doNot:
  - command: wiping or reformatting an unreachable server
    because: it may hold the only copies of acknowledged entries. A new disk cannot show where the log ends.
  - command: seal --accept-loss, just to save time
    because: >-
      it permanently gives up the entries that only the unreachable servers hold. First find out how long it would take to
      bring one back.
  - command: lowering the durability policy
    because: the policy of an existing loglet cannot change. A new policy would apply only to its successors.
steps:
  - do: decide
    id: wait-or-lose
    phase: activation
    title: Wait for a server, or continue without it
    why: >-
      The finding lists sets of servers, any one of which would show where the log ends. If such a set returns with its old
      disks, nothing is lost. If the servers are permanently lost, the log can continue from the longest reachable copy, and
      the loss is recorded in the chain for readers to see.
    question: Can an unreachable server return with its old disks?
    show: servers
    options:
      - id: wait
        title: Yes, or perhaps - wait for it
        consequence: >-
          Nothing is lost or changed. You start a server or mount its disk elsewhere, and the playbook continues as soon as
          the log can be sealed.
      - id: accept-loss
        title: No, they are permanently lost - continue without them
        consequence: >-
          Acknowledged entries that only those servers held are permanently lost, and their number is unknown. You must type
          a confirmation of the loss before anything is changed.
    recommended: wait
  - do: manual
    id: survivor
    phase: recovery
    title: Bring back one of the listed sets of servers
    when: { answer: { wait-or-lose: wait } }
    why: Only the original disks can show where the log ends.
    instruction: |
      Start the servers with their original data directories.
      If a machine is dead but its disk is intact, mount the disk on another machine,
      start the LogServer there, and update its address in the configuration.
    check: { not: { finding: LOGLET_UNSEALABLE } }
    ifItFails: Nothing was changed. The log still accepts no appends.
    undo: There is nothing to undo.
  - do: run
    id: admit
    phase: recovery
    title: Admit the servers that have new disks
    when: { finding: SERVER_UNADMITTED, needsNewDisks: true, answer: { wait-or-lose: accept-loss } }
    why: Too few of the other servers are left for a new loglet. A new disk takes no entries until it is admitted.
    command: admit --all
    needs: { finding: SERVER_UNADMITTED }
    verify: { needsNewDisks: false }
    ifItFails: No entry was changed. Keep the old disks, if they still exist.
    undo: There is no need to undo this. The new disk is never counted as a copy of the old one.
  - do: run
    id: accept
    phase: recovery
    title: Seal with the survivors, and accept the loss
    when: { answer: { wait-or-lose: accept-loss }, finding: LOGLET_UNSEALABLE, lastLogletSilent: false }
    why: >-
      The loglet is sealed on the reachable servers, and the loss is recorded in the chain before the log continues. If the
      unreachable servers return, they must be fenced before they are used.
    command: seal ${log}
    each: { of: log, partial: true, finding: LOGLET_UNSEALABLE }
    needs: { finding: LOGLET_UNSEALABLE, metaStore: [ok, degraded] }
    consents:
      accept-loss: >-
        Entries that exist only on the unreachable servers are permanently given up, even if they were acknowledged. The
        loss is recorded in the chain for readers to see.
    ifItFails: >-
      The loglet may already be sealed on the reachable servers. No entry was removed, and no loss is recorded unless the
      output says so.
    undo: This cannot be undone. A recorded loss stays in the chain, even if the servers return.
  - do: run
    id: rebuild
    phase: recovery
    title: Continue without the last loglet, and accept the loss
    when: { answer: { wait-or-lose: accept-loss }, finding: LOGLET_UNSEALABLE, lastLogletSilent: true }
    why: >-
      No member of the last loglet is reachable, so only its backed-up entries can be kept. The log continues after
      them, under a new generation. Later actions of its servers, or of another control plane, are refused.
    command: rebuild-metastore --from-loglets
    needs: { finding: LOGLET_UNSEALABLE, metaStore: [ok, degraded], lastLogletSilent: true }
    consents:
      accept-loss: >-
        Every entry of the last loglet that the repository lacks is permanently given up, even if it was acknowledged. The loss is
        recorded in the chain for readers to see. The plan also lists the backed-up entries as lost, but you can restore them afterwards.
      accept-unproven: >-
        The log may already have continued in a newer loglet on the unreachable servers. Entries acknowledged there are also
        given up.
      old-metastore-destroyed: >-
        You confirm that the configured MetaStore is the only one of this cluster that can accept writes.
    verify: { not: { finding: [LOGLET_UNSEALABLE, METASTORE_STALE] } }
    ifItFails: >-
      The reachable servers may already be fenced, which loses nothing. No register is written until the plan has been
      checked again behind the fence.
    undo: This cannot be undone. A recorded loss stays in the chain, even if the servers return.
  - do: run
    id: go-on
    phase: recovery
    title: Continue in a new loglet
    when:
      { finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED, LOGLET_UNSEALABLE] }
    why: The old loglet no longer accepts appends. A new loglet on reachable servers does.
    command: reconfigure ${log}
    confirmedWith: accept
    each:
      {
        of: log,
        partial: true,
        finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED, LOGLET_UNSEALABLE],
      }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    verify: { writable: true }
    ifItFails: The old loglet may already be sealed, but no entry is lost. Run the step again to finish the reconfiguration.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: repair
    phase: reconstitution
    title: Restore the number of copies
    # The copies of an unreachable server are replaced by another playbook, which asks first.
    when:
      any:
        - { finding: SEGMENT_ONLY_IN_REPOSITORY }
        - { finding: SEGMENT_UNDER_REPLICATED, not: { finding: [SERVER_UNREACHABLE, SEGMENT_LOST] } }
    why: The segments that were on the unreachable servers now have fewer copies than their policy requires.
    command: repair
    confirmedWith: accept
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: No data is lost, and the log works. The segments stay under-replicated until their servers return.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: The report then lists exactly which positions are present and which are missing.
    command: verify --apply
    exits: [0, 3, 4]
    ifItFails: Nothing is deleted while the check finds losses. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only reads, and allows trimming again if nothing is lost.
afterwards:
  - when: { finding: [SEGMENT_UNREADABLE, SEGMENT_LOST], entriesBackedUp: true }
    text: The repository may hold the entries that cannot be read now. Run `vlog-dr guide` again to restore them.
  - when: { finding: LOSS_RECORDED }
    text: Inform the owners of the data about the accepted loss. `vlog-dr assess` shows its first position.
  - when: { finding: SERVER_UNREACHABLE }
    text: >-
      When the unreachable servers return, run `vlog-dr guide` to fence them. Their extra entries are kept but never served.
