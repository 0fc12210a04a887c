schemaVersion: 1
id: log-stuck
title: A log is stuck after an unfinished reconfiguration
symptom: >-
  The log accepts no appends. Its last loglet is sealed without a successor, or was installed but not activated, or has lost
  its sequencer.
severity: critical
drivers: [native]
minutes: { least: 1, most: 10 }
appliesWhen:
  finding: [LOG_STUCK_SEALED, LOG_NOT_ACTIVATED, SEQUENCER_GONE]
  metaStore: [ok, degraded]
  not: { finding: [LOGLET_UNSEALABLE, METASTORE_STALE, METASTORE_LOST, FORK, CONTRADICTION] }
now: >-
  A reconfiguration was not finished, or the sequencer process has ended. Any client can continue the log, which gives
  up no entry, but none has done so yet.
doNot:
  - command: trying to unseal the loglet, or restarting servers
    because: a seal is permanent by design. The log can only continue in a new loglet.
  - command: rebuild-metastore
    because: the chain is intact. A rebuild would fence a working control plane.
  - command: log create
    because: the log already exists.
steps:
  - do: run
    id: complete
    phase: recovery
    title: Complete the short copies
    when: { finding: COPY_SHORT }
    why: A seal that relies on a copy without all acknowledged entries would end the log too early.
    command: verify --apply
    verify: { not: { finding: COPY_SHORT } }
    ifItFails: No entry is lost. `vlog-dr assess` says which server to stop before the log is reconfigured.
    undo: There is nothing to undo, because this step only adds missing entries.
  - do: run
    id: finish
    phase: recovery
    title: Finish the reconfiguration
    why: >-
      The end of the old loglet is settled, and a new loglet is installed and activated. If another client does this at the
      same moment, one of the two wins, and both see the same log.
    command: reconfigure ${log}
    each: { of: log, partial: true, finding: [LOG_STUCK_SEALED, LOG_NOT_ACTIVATED, SEQUENCER_GONE] }
    needs:
      {
        metaStore: [ok, degraded],
        not: { finding: [LOGLET_UNSEALABLE, METASTORE_STALE, FORK, CONTRADICTION] },
      }
    verify: { writable: true }
    ifItFails: No entry is lost. If too few servers are reachable to host a new loglet, start more servers and resume.
    undo: This cannot be undone, but it is harmless. The log continues from the end of the old loglet.
  - do: run
    id: repair
    phase: reconstitution
    title: Restore the number of copies
    when: { finding: SEGMENT_UNDER_REPLICATED }
    why: A segment that was sealed with few servers has fewer copies than its policy requires.
    command: repair
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    ifItFails: No data is lost. The segments stay under-replicated until the repair succeeds.
    undo: There is nothing to undo, because this step only adds copies.
afterwards:
  - >-
    Unless a recovery has sealed the log, find out which client stopped, and why. If it was a vlog-dr command,
    `vlog-dr runs list` on its machine shows the run.
