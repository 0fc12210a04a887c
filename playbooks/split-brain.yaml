schemaVersion: 1
id: split-brain
title: Two control planes have extended a log, or the evidence is contradictory
symptom: >-
  The loglets show two different continuations of one log, or the servers' data contradicts the chain. Every recovery
  command refuses.
severity: critical
drivers: [native]
minutes: { least: 15, most: 240 }
appliesWhen: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] }
now: >-
  Both sides may hold acknowledged entries, and vlog-dr cannot know which side your applications relied on. Nothing is lost
  as long as nothing is changed. You can keep one side as the log. The other side's entries are written to a file, and also
  stay on their servers.
doNot:
  - command: seal or reconfigure
    because: either command extends one side, and makes the other side harder to recover.
  - command: wiping the servers of the side that looks wrong
    because: that side's entries may have been acknowledged, and its servers may also hold parts of the right side.
  - command: merging the two sides by hand
    because: two entries would claim the same position. Append the entries that you need as new entries instead.
steps:
  - do: manual
    id: one-plane
    phase: activation
    title: Stop the second control plane
    when: { finding: [FORK, DESCRIPTORS_DIFFER] }
    why: >-
      While two MetaStores or two operators are active, the evidence keeps changing. Appends to the side that you keep may
      continue. You confirm this step by writing a file, so that there is a record of who stopped the control plane.
    instruction: |
      Find every MetaStore that this cluster's clients or tools are configured to use. Stop all but one.
      Then record which one you stopped, and where, in a file on this machine:
        echo "stopped ... at ... by ..." > second-control-plane-stopped.txt
    check: { file: second-control-plane-stopped.txt }
    ifItFails: Nothing was changed.
    undo: Start it again. Its data is unchanged.
  - do: run
    id: both-sides
    phase: activation
    title: Review both sides
    why: >-
      The rebuild plan shows when each side began, its positions, its acknowledged entries and its servers. The plan is not
      applied. To read a side's entries, run `vlog-dr log export LOG --loglet ID` with the loglets that the plan names.
    command: rebuild-metastore --from-loglets
    review: true
    exits: [0, 3, 4]
    ifItFails: Nothing was changed.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: copies
    phase: activation
    title: Compare every copy
    why: >-
      The cause may not be a second control plane. It could be a damaged disk, an older copy of a disk, or a disk from
      another cluster. Reading everything shows which server differs from the others.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
  - do: decide
    id: side
    phase: activation
    title: Decide which side is right
    when: { finding: [FORK, DESCRIPTORS_DIFFER] }
    why: >-
      The right side is the one whose entries your applications have read and acted on. vlog-dr cannot know this, so ask the
      owners of the applications.
    question: Do you know which side is right?
    options:
      - id: not-yet
        title: Not yet
        consequence: Nothing is changed. Both sides are kept for as long as you need.
        stop: Nothing was changed. Keep both sides and all disks, ask the owners of the data, and then run the playbook again.
      - id: known
        title: Yes - set the other side aside
        consequence: You name the side to keep. The other side's entries are written to a file before anything is changed.
    recommended: not-yet
  - do: ask
    id: kept
    phase: recovery
    title: Name the side to keep
    when: { finding: FORK }
    why: >-
      A side is identified by its log and its first loglet, as shown in the review above. Choose one side for each forked
      log.
    question: Which side do you want to keep?
    of: sides
  - do: run
    id: choose
    phase: recovery
    title: Keep that side, and set the other one aside
    when: { finding: FORK }
    why: >-
      The log continues from the chosen side, under a generation above both sides. A new loglet records the choice, so that
      any later rebuild reaches the same chain. The other side is sealed and never deleted.
    command: rebuild-metastore --from-loglets --choose-side ${kept}
    needs: { finding: FORK }
    consents:
      accept-loss: >-
        The log continues with the chosen side's entries on the reachable servers. Entries that exist only on unreachable
        servers are left out of the log, but stay on their disks.
      accept-unproven: >-
        The unreachable servers could hold an unknown continuation, or a fork of another log. Entries acknowledged there
        would be left out of that log.
      old-metastore-destroyed: You confirm that the other control plane is stopped and can no longer write.
    verify: { not: { finding: FORK } }
    ifItFails: >-
      The other side's entries are written to a file first; if that failed, nothing was changed. After that, some servers
      may already be fenced. No register is written until the plan has been checked again behind the fence.
    undo: Another rebuild cannot undo this. Neither side is deleted, and both can still be read.
  - do: manual
    id: stop-wrong-side
    phase: recovery
    title: Stop the servers that lack entries, or have the wrong descriptor, and keep their disks
    when: { finding: [CONTRADICTION, DESCRIPTORS_DIFFER] }
    why: >-
      This is not a fork, so there is no side to choose. Some servers report data that contradicts the others. Once stopped,
      they count as unreachable, and you can still read their entries from their disks later.
    instruction: |
      Run `vlog-dr assess`. If a server lacks entries that others have, the finding names it as the one to stop.
      Never stop the servers that have those entries, because the log would then continue without them.
      If descriptors differ, stop the servers that have the wrong one.
      Do not wipe the stopped servers. Copy their data directories before you do anything else with them.
    check: { not: { finding: [CONTRADICTION, DESCRIPTORS_DIFFER] } }
    ifItFails: >-
      The contradiction is not limited to those servers. Change nothing, and resume with the help of a person who knows the
      data.
    undo: Start them again.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the log from the right side
    when: { finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE] }
    why: The chain must contain the right side, under a generation above both sides.
    command: rebuild-metastore --from-loglets
    needs:
      finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE]
      not: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] }
    consents:
      accept-loss: >-
        The log continues with the entries on the reachable servers. Entries that exist only on the stopped servers are left
        out of the log, but stay on their disks.
      accept-unproven: >-
        The stopped servers could hold another continuation, which you have decided against. Entries acknowledged there are
        left out of the log.
      old-metastore-destroyed: You confirm that the other control plane is stopped and can no longer write.
    verify: { not: { finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE] } }
    ifItFails: >-
      Some servers may already be fenced. No register is written until the plan has been checked again behind the fence.
    undo: Run another rebuild, under a still higher generation. Neither side is deleted.
  - do: run
    id: go-on
    phase: recovery
    title: Continue in a new loglet
    when: { finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED] }
    why: The last loglet needs a server that was stopped. A new loglet on reachable servers accepts appends again.
    command: reconfigure ${log}
    each:
      {
        of: log,
        partial: true,
        finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED],
      }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] } }
    verify: { writable: true }
    ifItFails: The old loglet may already be sealed, but no entry is lost. Run the step again to finish the reconfiguration.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: This confirms that every entry of the chosen chain can be read.
    command: verify --apply
    exits: [0, 3]
    ifItFails: Nothing is deleted until the check passes. The output lists the affected positions and servers.
    undo: There is nothing to undo. This step only reads, and then allows trimming again.
  - do: decide
    id: entries
    phase: reconstitution
    title: Deal with the entries of the other side
    when: { finding: ABANDONED }
    why: >-
      These entries were acknowledged, but are not in the log. `vlog-dr assess` prints the command that exports them to a
      file, and `vlog-dr log append LOG --exported < FILE` appends them to the log. Let their owners decide which to append,
      because entries that were already applied would be applied twice.
    question: Have their owners dealt with these entries?
    options:
      - id: not-yet
        title: Not yet
        consequence: "`assess` keeps warning about them on every machine until you run `vlog-dr log dismiss LOG --apply`."
        stop: >-
          The log has a single chain again and accepts appends. `vlog-dr assess` reports the entries that were set aside
          until you run `vlog-dr log dismiss LOG --apply`.
      - id: done
        title: Yes - they were appended, or are not needed
        consequence: The chain records this, and `assess` stops warning about them. Nothing is deleted.
    recommended: not-yet
  - do: run
    id: dismiss
    phase: reconstitution
    title: Record that they were dealt with
    when: { finding: ABANDONED, answer: { entries: done } }
    why: The warning only exists so that these entries are not forgotten, and is no longer needed.
    command: log dismiss ${log}
    each: { of: log, partial: true, finding: ABANDONED }
    needs: { finding: ABANDONED }
    ifItFails: The warning stays. No entry was changed.
    undo: There is no need to undo this. The entries stay on their servers, and can still be exported.
afterwards:
  - >-
    Before you restart the stopped servers, start `vlog-dr fence --watch --apply`, so that they are fenced as soon as they
    return.
  - >-
    A server whose disk was restored from an older copy has lost seals as well as entries. Give it a new, empty disk, and
    run `vlog-dr admit SERVER --apply`.
