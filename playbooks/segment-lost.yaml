schemaVersion: 1
id: segment-lost
title: All servers of a loglet are lost
symptom: No reachable server has some positions of a log. Reads of those positions fail, but appends may continue.
severity: critical
drivers: [native]
minutes: { least: 5, most: 120 }
appliesWhen:
  finding: [SEGMENT_UNREADABLE, SEGMENT_LOST]
  metaStore: [ok, degraded]
  not: { finding: [LOGLET_UNSEALABLE, FORK, CONTRADICTION] }
now: >-
  The listed positions cannot be read from any reachable server, but all others can. The chain is intact, so readers get an
  error that names the missing positions, and never a shorter log.
doNot:
  - command: wiping or reformatting the unreachable servers
    because: they may hold the only copies. As long as one old disk exists, the positions can be recovered.
  - command: log trim past the gap, to make the error go away
    because: it permanently deletes entries that a returning server could still supply.
  - command: retire, while a disk may still be found
    because: it permanently excludes that disk from the cluster.
steps:
  - do: run
    id: extent
    phase: activation
    title: Find out exactly what is missing
    why: Every reachable copy is read. The output lists the missing positions and the servers that may have them.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed.
    undo: There is nothing to undo, because this step only reads.
  - do: decide
    id: disks
    phase: activation
    title: Do the old disks still exist?
    when: { finding: SEGMENT_UNREADABLE }
    why: >-
      One old disk of the loglet is enough to read every position that it held. The entries are lost only if all those disks
      are destroyed and the entries were not backed up.
    question: Can one of the named servers come back with its old disk?
    show: servers
    options:
      - id: bring-back
        title: Yes, or perhaps - bring it back
        consequence: Nothing is lost. The playbook waits until the positions can be read again.
      - id: restore
        title: No, or it would take too long - read the positions from the repository
        consequence: >-
          Entries that were archived or backed up are checked, and are copied back to the servers. The plan
          shows which positions the backup has and which stay missing. An old disk that returns later is still used.
        recommendedWhen: { entriesBackedUp: true }
      - id: destroyed
        title: No, every one of those disks is destroyed
        consequence: >-
          You name the servers, and they are retired. Their disks can never be used again, and the positions are permanently
          lost. You must type a confirmation of each loss.
      - id: later
        title: It is not known yet
        consequence: >-
          Nothing is changed. If appends are blocked, the playbook logservers-lost moves the log off the unreachable
          servers.
        stop: >
          The positions stay unreadable until an old disk returns. Nothing was given up. Keep every disk, and run the guide
          again when one is there.
    recommended: bring-back
  - do: manual
    id: returned
    phase: recovery
    title: Bring one of the servers back with its old disk
    when: { answer: { disks: bring-back } }
    why: Its entries can be read again as soon as it responds.
    instruction: |
      Start the servers with their original data directories.
      If a machine is dead but its disk is intact, mount the disk on another machine,
      start the LogServer there, and update its address in the configuration.
    check: { not: { finding: SEGMENT_UNREADABLE } }
    ifItFails: Nothing was changed. The positions are still unreadable, but have not been given up.
    undo: There is nothing to undo.
  - do: run
    id: fence
    phase: recovery
    title: Fence the servers that returned
    when: { finding: SERVER_STALE }
    why: They may have missed a recovery. Once fenced, they refuse the old control plane.
    command: fence
    needs: { finding: SERVER_STALE }
    verify: { not: { finding: SERVER_STALE } }
    ifItFails: Servers that were already fenced stay fenced. The others are unchanged.
    undo: This cannot be undone, but it is harmless. No entry is changed.
  - do: run
    id: admit
    phase: recovery
    title: Admit the servers that have new disks
    when: { finding: SERVER_UNADMITTED, needsNewDisks: true, answer: { disks: [restore, destroyed] } }
    why: Too few of the other servers are left for a new loglet. A new disk takes no entries until it is admitted.
    command: admit --all
    needs: { finding: SERVER_UNADMITTED }
    verify: { needsNewDisks: false }
    ifItFails: No entry was changed. Keep the old disks, if they still exist.
    undo: There is no need to undo this. The new disk is never counted as a copy of the old one.
  - do: run
    id: restore
    phase: recovery
    title: Read the positions from the repository
    when:
      any:
        - { answer: { disks: restore } }
        - { finding: SEGMENT_LOST, entriesBackedUp: true }
    why: >-
      The backed-up entries of the lost segments become part of the log again. They are read directly from the repository
      until the repair has copied them to the servers.
    command: restore ${log}
    each: { of: log, partial: true, finding: [SEGMENT_UNREADABLE, SEGMENT_LOST] }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    consents:
      accept-loss: >-
        The positions that the plan lists are neither on a reachable server nor in the repository, and are recorded as lost.
        A server that returns with its old disk would still serve them.
    ifItFails: Nothing was given up, and reads behave as before.
    undo: >-
      There is no need to undo this. Copies that return are used again, and the repository serves only the entries that they
      lack.
  - do: ask
    id: destroyed-servers
    phase: recovery
    title: Name the servers whose disks are destroyed
    when: { answer: { disks: destroyed } }
    why: >-
      Each named server is retired permanently, and the chain records that its disks can never be used again. Name a server
      only if you are certain.
    question: Which servers have had all their disks destroyed?
    of: servers
    from: { state: unreachable }
  - do: run
    id: go-on
    phase: recovery
    title: Move the logs off those servers
    when: { answer: { disks: destroyed }, not: { avoids: { servers: "${destroyed-servers}" } } }
    why: A server cannot be retired while it is a member of a log's last loglet.
    command: reconfigure ${log} --exclude ${destroyed-servers}
    each: { of: log }
    needs: { metaStore: [ok, degraded], not: { finding: [LOGLET_UNSEALABLE, FORK, CONTRADICTION] } }
    verify: { writable: true, avoids: { servers: "${destroyed-servers}" } }
    ifItFails: The old loglet may already be sealed, but no entry is lost. Run the step again to finish the reconfiguration.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: retire
    phase: recovery
    title: Record that their disks are gone
    when: { answer: { disks: destroyed } }
    why: After this, no command waits for those servers, and later recoveries can be proven without them.
    command: retire ${server}
    each: { of: server, answer: destroyed-servers }
    needs: { metaStore: [ok, degraded], not: { finding: [LOGLET_UNSEALABLE, FORK, CONTRADICTION] } }
    consents:
      destroyed: You confirm that every disk that the server ever had is destroyed. If one turns up later, it is refused.
      accept-loss: The positions that the plan lists are on no other server. Retiring this server loses them permanently.
    ifItFails: Servers that were already retired stay retired. The chain records which ones they are.
    undo: This cannot be undone.
  - do: run
    id: repair
    phase: reconstitution
    title: Restore the number of copies
    when: { finding: [SEGMENT_UNDER_REPLICATED, SEGMENT_ONLY_IN_REPOSITORY] }
    why: Entries that only the repository or one server holds need more copies.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: No data is lost. The segments stay under-replicated until the repair succeeds.
    undo: There is nothing to undo, because this step only adds copies.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: The report then lists exactly which positions are present and which are missing.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - when: { finding: SEGMENT_ONLY_IN_REPOSITORY }
    text: Keep the repository. It holds the only copy of some entries until `vlog-dr repair --apply` has succeeded.
  - when: { finding: [SEGMENT_LOST, SEGMENT_UNREADABLE] }
    text: >-
      If neither a backup nor an old disk can bring the entries back, run `vlog-dr verify --apply --accept-loss LOG` to record
      the loss. After a recovery, trimming stays disabled until you do.
  - when: { finding: [SEGMENT_LOST, LOSS_RECORDED] }
    text: Inform the owners of the data which positions are missing. Readers also get an error for those positions.
  - when: { finding: [SEGMENT_LOST, SEGMENT_UNREADABLE] }
    text: >-
      A backup of the entries (`restore`), or an old disk whose server has not been retired, can still bring the positions
      back later.
  - Keep `vlog-dr backup --follow` running, so that the repository has the entries if another segment is lost.
