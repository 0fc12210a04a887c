schemaVersion: 1
id: entries-corrupt
title: A disk has damaged entries or records
symptom: A server found entries or records that fail their checksum. Reads use other copies instead.
severity: warning
drivers: [native]
minutes: { least: 3, most: 30 }
appliesWhen:
  finding: [ENTRIES_CORRUPT, RECORDS_DAMAGED]
  metaStore: [ok, degraded]
  not: { finding: [FORK, CONTRADICTION, METASTORE_STALE] }
now: >-
  Damaged data is never served; readers get it from other copies. Until it is repaired there is one good copy fewer, and a
  disk that has damaged one entry may damage more.
doNot:
  - command: wiping the server immediately
    because: most of its data is intact, and may be needed if other servers fail. Repair first, and then replace the disk.
  - command: assuming that the reported damage is all there is
    because: damage is only found when the data is read. Read everything before and after the repair.
steps:
  - do: run
    id: extent
    phase: activation
    title: Read everything to find all the damage
    why: Damage is only found by reading. This step reads every copy of every entry, so that the repair can fix all of it.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: end
    phase: recovery
    title: Move the damaged logs to a new loglet
    when: { finding: ENTRIES_CORRUPT }
    why: Only segments that have ended can be repaired. A reconfiguration ends the last segment.
    command: reconfigure ${log}
    each: { of: log, partial: true, finding: ENTRIES_CORRUPT }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    verify: { writable: true }
    ifItFails: The log continues in its current loglet. Damage in earlier segments can still be repaired.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: end-partial
    phase: recovery
    title: Move the logs with partial copies to a new loglet
    when: { finding: RECORDS_DAMAGED }
    why: A copy that lost its newest entries with a server's journal can be repaired only after its segment has ended.
    command: reconfigure ${log}
    each: { of: log, partial: true, finding: RECORDS_DAMAGED }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    verify: { writable: true }
    ifItFails: The log continues in its current loglet. Damage in earlier segments can still be repaired.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: heal
    phase: recovery
    title: Repair the damaged entries from intact copies
    why: Each damaged entry is replaced by another server's copy that passes its checksum.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    verify: { not: { finding: ENTRIES_CORRUPT } }
    ifItFails: Intact copies are still served. The output lists the entries that have no intact copy on a reachable server.
    undo: There is nothing to undo. Damaged data is replaced only by data that passes its checksum.
  - do: decide
    id: disk
    phase: reconstitution
    title: Keep or replace the disk
    why: >-
      A disk that has damaged data once may do so again. If the repair could not fix a record, the server needs a new store.
      There is no hurry while all the other servers are healthy.
    question: Do you want to keep or replace the disk?
    options:
      - id: keep
        title: Keep it, and monitor it
        consequence: The playbook ends with a final check. Replace the disk if the damage recurs.
      - id: replace
        title: Replace it now
        consequence: >-
          You install a new disk and start the server with a newly formatted store. The server is admitted and used for new
          loglets. It does not get its copies of old segments back.
        recommendedWhen: { finding: RECORDS_DAMAGED }
    recommended: keep
  - do: ask
    id: server
    phase: reconstitution
    title: Name the server
    when: { answer: { disk: replace } }
    why: The logs are moved off the server first, so that replacing its disk interrupts no appends.
    question: Which server gets a new disk?
    of: server
    from: { state: ok }
  - do: run
    id: move
    phase: reconstitution
    title: Move the logs off the server
    when: { answer: { disk: replace } }
    why: A server must not lose its disk while it is a member of a log's last loglet.
    command: reconfigure ${log} --exclude ${server}
    each: { of: log }
    needs: { metaStore: [ok, degraded], writable: true, not: { finding: [FORK, CONTRADICTION] } }
    verify: { writable: true, avoids: { servers: "${server}" } }
    ifItFails: The log continues in either its old or its new loglet. No entry is lost.
    undo: Move the logs back with the playbook move-log.
  - do: manual
    id: new-disk
    phase: reconstitution
    title: Replace the disk, and start the server on it
    when: { answer: { disk: replace } }
    why: A newly formatted store is empty, and refuses all requests until it is admitted.
    instruction: |
      Stop ${server}, replace its disk, and start it with its usual command plus `--format`, this one time only.
      With the Debian package, start it on its host with:
        sudo systemctl start vlog-dr-format vlog-dr-logserver
      Keep the old disk until the final check reports no problems.
    check: { servers: { ids: ["${server}"], state: [unadmitted] } }
    ifItFails: The old disk is still valid. Start the server with it again.
    undo: Put the old disk back.
  - do: run
    id: admit
    phase: reconstitution
    title: Admit the new disk
    when: { answer: { disk: replace } }
    why: The new store gets the cluster's generation, so that no older control plane can use it.
    command: admit ${server}
    needs: { finding: SERVER_UNADMITTED }
    verify: { servers: { ids: ["${server}"], state: [ok] } }
    ifItFails: The store has not joined the cluster. Nothing else was changed.
    undo: Remove the server with `vlog-dr retire SERVER`.
  - do: run
    id: verify
    phase: reconstitution
    title: Read everything back
    why: This confirms that every copy now passes its checksum.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing was changed. The output lists the affected positions and servers.
    undo: There is nothing to undo, because this step only reads.
afterwards:
  - Check the disk's error counters (`smartctl -a`) and the machine's memory.
  - Run `vlog-dr verify` regularly. Damage is only found when the data is read.
