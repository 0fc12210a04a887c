schemaVersion: 1
id: split-brain
title: Two control planes have extended a log, or the evidence contradicts itself
symptom: >
  The loglets show two different continuations of one log, or what servers hold contradicts the chain; every recovery
  refuses.
severity: critical
drivers: [native]
minutes: { least: 15, most: 240 }
appliesWhen: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] }
now: >
  Both sides may hold acknowledged entries, and this tool cannot know which side your applications believed. Nothing is lost as
  long as nobody changes anything. One side can be kept as the log; the entries of the other go into a file, and stay on their
  servers.
doNot:
  - command: seal or reconfigure
    because: each makes one side longer, and the other harder to save.
  - command: wiping the servers of the side that looks wrong
    because: its entries may have been acknowledged, and they may hold parts of the right side too.
  - command: merging both sides by hand into the log
    because: two entries would claim one position. Append what has to be kept as new entries.
steps:
  - do: manual
    id: one-plane
    phase: activation
    title: Stop the second control plane
    when: { finding: [FORK, DESCRIPTORS_DIFFER] }
    why: >
      As long as two MetaStores or two operators act, what you see changes under your hands. Appends through the side that is
      kept may go on. This question is answered by a file, so that it is on record who stopped it.
    instruction: |
      Find every MetaStore that clients or tools of this cluster are configured with. Stop all but one.
      Then write down which one was stopped, and where, in a file of this machine:
        echo "stopped ... at ... by ..." > second-control-plane-stopped.txt
    check: { file: second-control-plane-stopped.txt }
    ifItFails: Nothing was changed.
    undo: Start it again. Nothing was taken from it.
  - do: run
    id: both-sides
    phase: activation
    title: See both sides
    why: >
      The plan of a rebuild shows both sides: since when, which positions, what of it was acknowledged, on which servers. It is
      only shown. To read a side's entries, take the loglets that it names: `vlog-dr log export LOG --loglet ID`.
    command: rebuild-metastore --from-loglets
    review: true
    exits: [0, 3, 4]
    ifItFails: Nothing was changed.
    undo: Nothing to undo, it only reads.
  - do: run
    id: copies
    phase: activation
    title: Compare every copy
    why: >
      What contradicts may be one damaged disk, an older copy of one, or one of another cluster, rather than a second control
      plane. Reading everything tells which server differs from the others.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The list says which positions, on which servers.
    undo: Nothing to undo, it only reads.
  - do: decide
    id: side
    phase: activation
    title: Decide which side is right
    when: { finding: [FORK, DESCRIPTORS_DIFFER] }
    why: >
      The right side is the one whose entries your applications have read and acted on. Ask their owners; the tool cannot know
      it.
    question: Is it known which side is right?
    options:
      - id: not-yet
        title: Not yet
        consequence: Nothing is changed. Both sides stay as they are, for as long as it takes.
        stop: >
          Nothing was changed. Keep both sides and all disks, ask the owners of the data, and run the playbook again when it is
          known.
      - id: known
        title: Yes - the other side is set aside
        consequence: >
          You name the side that stays. The entries of the other one are written to a file before anything is changed.
    recommended: not-yet
  - do: ask
    id: kept
    phase: recovery
    title: Name the side that stays
    when: { finding: FORK }
    why: >
      A side is named by its log and its first loglet, as the review above shows them. Of every forked log one side stays.
    question: Which side stays?
    of: sides
  - do: run
    id: choose
    phase: recovery
    title: Keep that side, and set the other one aside
    when: { finding: FORK }
    why: >
      The log goes on as the side that you named, under a generation above both, and in a new loglet that says so: whoever
      rebuilds the chain later comes to the same one. The other side is sealed, never deleted.
    command: rebuild-metastore --from-loglets --choose-side ${kept}
    needs: { finding: FORK }
    consents:
      accept-loss: >
        The log goes on with what the servers that answer hold of the side that stays. What only silent servers hold of it is
        given up in this log. Their disks keep it.
      accept-unproven: >
        Silent servers could show a continuation that nobody here knows, or a fork of another log. What they acknowledged would
        be left out of that log.
      old-metastore-destroyed: >
        You state that the other control plane is stopped and cannot write any more.
    verify: { not: { finding: FORK } }
    ifItFails: >
      The other side's entries are written to a file first: where that fails, nothing was changed. After that, servers may be
      fenced already; no register is written before the plan has been checked again behind the fence.
    undo: Another rebuild cannot take it back. Nothing of either side is deleted, and both can be read.
  - do: manual
    id: stop-wrong-side
    phase: recovery
    title: Stop the servers that lack entries, or have the wrong descriptor, and keep their disks
    when: { finding: [CONTRADICTION, DESCRIPTORS_DIFFER] }
    why: >
      This is no fork, so there is no side to choose: some servers say what cannot be true together with what the others say.
      Stopped, they are silent servers. Their entries can be read later, from their disks.
    instruction: |
      Run `vlog-dr assess`. Where a server lacks entries that others have, it says "Stop" and names that server: stop it.
      Never stop the servers that have these entries. Without them, the log would go on and lack them.
      Where descriptors differ, stop the servers that have the wrong one.
      Do not wipe the stopped servers. Copy their data directories before anything else is done with them.
    check: { not: { finding: [CONTRADICTION, DESCRIPTORS_DIFFER] } }
    ifItFails: >
      The contradiction is not on those servers alone. Keep everything as it is, and resume when somebody who knows the data is
      there.
    undo: Start them again.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the log from the side that is right
    when: { finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE] }
    why: The map must hold the side that is right, under a generation above both.
    command: rebuild-metastore --from-loglets
    needs:
      finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE]
      not: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] }
    consents:
      accept-loss: >
        The log goes on with what the servers that answer hold. What only the stopped servers hold is given up in this log. Their
        disks keep it.
      accept-unproven: >
        The stopped servers could show another continuation, and you have decided against it. What they acknowledged is left
        out of the log.
      old-metastore-destroyed: >
        You state that the other control plane is stopped and cannot write any more.
    verify: { not: { finding: [METASTORE_LOST, METASTORE_STALE, REGISTER_UNREADABLE] } }
    ifItFails: Servers may be fenced already. No register is written before the plan has been checked again behind the fence.
    undo: Another rebuild, under a still higher generation. Nothing of either side is deleted.
  - do: run
    id: go-on
    phase: recovery
    title: Go on in a new loglet
    when: { finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED] }
    why: The last loglet needs a server that was stopped. A new one on servers that answer takes appends.
    command: reconfigure ${log}
    each: { of: log, finding: [LOG_NOT_WRITABLE, LOG_STUCK_SEALED, SEQUENCER_GONE, LOG_NOT_ACTIVATED] }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION, DESCRIPTORS_DIFFER] } }
    verify: { writable: true }
    ifItFails: The old loglet may be sealed. No entry is lost by it. Running it again finishes what was begun.
    undo: It cannot be undone, and need not be. The log goes on where the old loglet ended.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: Only what is read back is known to be right.
    command: verify --apply
    exits: [0, 3]
    ifItFails: Nothing is deleted while this fails. The list says which positions, on which servers.
    undo: Nothing to undo, it only reads, and lifts the freeze.
  - do: decide
    id: entries
    phase: reconstitution
    title: See to the entries of the side that was set aside
    when: { finding: ABANDONED }
    why: >
      They were acknowledged, and the log does not have them. `vlog-dr assess` names the command that writes them to a file, and
      `vlog-dr log append LOG --exported < FILE` appends them at the end of the log. Their owners decide what has to be
      appended: entries that were applied already would be applied twice.
    question: Have their owners dealt with these entries?
    options:
      - id: not-yet
        title: Not yet
        consequence: >
          `assess` goes on warning of them, on every machine, until somebody runs `vlog-dr log dismiss LOG --apply`.
        stop: >
          The log is one chain again and takes appends. `vlog-dr assess` names the entries that were set aside, until
          `vlog-dr log dismiss LOG --apply` says that they were dealt with.
      - id: done
        title: Yes - appended, or not needed
        consequence: The chain records it, and `assess` does not warn of them any more. Nothing is deleted.
    recommended: not-yet
  - do: run
    id: dismiss
    phase: reconstitution
    title: Record that they were dealt with
    when: { finding: ABANDONED, answer: { entries: done } }
    why: The warning is there so that nobody forgets these entries. Now it has done its work.
    command: log dismiss ${log}
    each: { of: log, finding: ABANDONED }
    needs: { finding: ABANDONED }
    ifItFails: The warning stays. No entry was changed.
    undo: Not needed. The entries stay on their servers, and can still be exported.
afterwards:
  - "Servers that were stopped: start them only with `vlog-dr fence --watch --apply` running, so that they come under the new
    generation first."
  - "A server whose disk was put back from an older copy has forgotten more than entries: start it with a new, empty disk, and
    admit it with `vlog-dr admit SERVER --apply`."
