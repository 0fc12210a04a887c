schemaVersion: 1
id: repository-lost
title: The backup repository is lost, unreachable or damaged
symptom: The repository cannot be read, has been replaced by a different one, or has a damaged newest snapshot.
severity: critical
drivers: [native]
minutes: { least: 2, most: 30 }
appliesWhen:
  finding: [REPOSITORY_UNREACHABLE, WRONG_REPOSITORY, SNAPSHOT_BROKEN]
  metaStore: [ok, degraded]
  not: { finding: [FORK, CONTRADICTION] }
now: >-
  Every entry is still on the LogServers, unless it was restored and no repair has copied it there yet.
  Logs that require snapshots cannot be reconfigured without the repository, so a
  server failure may stop their appends. A recovery from another disaster would now have less evidence.
doNot:
  - command: creating an empty repository at the same address by hand
    because: >-
      an empty repository is misleading evidence. This playbook creates a new one after releasing the logs from the old one.
  - command: restoring an older copy of the repository
    because: it lacks the latest segments, and a recovery could mistake its newest snapshot for the end of the log.
  - command: deleting the damaged snapshot
    because: it is evidence of what happened. Keep a copy if you have to move it out of the repository.
steps:
  - do: decide
    id: fate
    phase: activation
    title: Can the repository come back?
    when: { finding: [REPOSITORY_UNREACHABLE, WRONG_REPOSITORY] }
    why: >-
      Usually an address, a credential or a mount is wrong, and nothing is lost. `vlog-dr doctor` shows which. The logs need
      a new repository only if the data is permanently lost.
    question: Is the repository's data permanently lost?
    options:
      - id: back
        title: No, or it is not known - bring it back
        consequence: Nothing is changed. The playbook waits until the repository responds.
      - id: gone
        title: Yes - continue with a new, empty repository
        consequence: >-
          The logs are released from the old repository and bound to a new one. No entry on the servers is changed. The
          snapshots and backed-up entries in the old repository are given up.
    recommended: back
  - do: manual
    id: reachable
    phase: activation
    title: Bring the repository back
    when: { answer: { fate: back } }
    why: The logs can be reconfigured again as soon as the repository responds.
    instruction: |
      Run `vlog-dr doctor` in another terminal.
      Fix the problem that it reports: the address, the credentials, the bucket or the mount.
    check: { not: { finding: [REPOSITORY_UNREACHABLE, WRONG_REPOSITORY] } }
    ifItFails: Nothing was changed.
    undo: There is nothing to undo.
  - do: run
    id: sound
    phase: activation
    title: Check the snapshots
    when: { not: { answer: { fate: gone } } }
    why: >-
      This checks the digests and links of all snapshots, looks for missing versions, and compares the newest snapshot with
      the MetaStore.
    command: backups verify --no-data
    exits: [0, 3, 4]
    ifItFails: Nothing was changed.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: release
    phase: recovery
    title: Release the logs from the lost repository
    when: { answer: { fate: gone } }
    why: >-
      Each log names the repository that must record its next segment. Without this step, the log would wait for the lost
      repository forever.
    command: rebuild-metastore --from-loglets
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    consents:
      repository-destroyed: >-
        You confirm that the old repository is permanently lost. If it ever reappears, do not use it to recover this
        cluster, because it lacks all segments created from now on.
    verify: { not: { finding: WRONG_REPOSITORY } }
    ifItFails: The logs are unchanged. It is safe to run the step again.
    undo: If the old repository is found after all, configure it again and reconfigure each log.
  - do: decide
    id: place
    phase: recovery
    title: Prepare a location for the new repository
    when: { answer: { fate: gone } }
    why: >-
      A new bucket must already exist, and its address must be in the configuration. A directory is created by the next
      step.
    question: Does the configuration name the new repository?
    options:
      - id: ready
        title: Yes
        consequence: The next step creates the repository and writes a snapshot of every log.
      - id: later
        title: Not yet
        consequence: The playbook ends here.
        stop: >-
          The logs accept appends and can be reconfigured, but they have no backup. When the new location is ready, run
          `vlog-dr backup`, and then `vlog-dr reconfigure LOG` for each log.
    recommended: ready
  - do: run
    id: backup
    phase: recovery
    title: Write new snapshots of all logs
    why: The newest version of each chain is written if it is missing.
    command: backup --no-data
    ifItFails: The log works. Until a snapshot is written, a later recovery can prove less.
    undo: There is nothing to undo, because this step only adds snapshots.
  - do: run
    id: bind
    phase: recovery
    title: Bind the logs to the new repository
    when: { answer: { fate: gone } }
    why: >-
      A log records its repository when it starts a new segment. From then on it requires the new repository, as it did the
      old one.
    command: reconfigure ${log}
    each: { of: log, partial: true }
    needs: { metaStore: [ok, degraded], not: { finding: [FORK, CONTRADICTION] } }
    verify: { writable: true, not: { finding: [WRONG_REPOSITORY, REPOSITORY_UNREACHABLE] } }
    ifItFails: The log accepts appends as before, and its snapshots are best-effort. Run the step again later.
    undo: There is nothing to undo.
  - do: run
    id: verify
    phase: reconstitution
    title: Check the snapshots again
    why: This confirms that the new snapshots can be read.
    command: backups verify --no-data
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output lists the damaged snapshots.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: entries
    phase: reconstitution
    title: Write the entries to the new repository
    when: { answer: { fate: gone } }
    why: Until the new repository has the entries, a total loss would cost all of them.
    command: backup
    exits: [0]
    ifItFails: The logs work, and their chains are backed up. Run `vlog-dr backup` again, or start the follower.
    undo: There is nothing to undo, because this step only adds backups.
afterwards:
  - when: { finding: SNAPSHOT_BROKEN }
    text: A snapshot is still damaged. Reconfigure its log to store a new version of the chain.
  - If the repository has a new address, put it into the configuration of the follower and of every client.
  - Run `vlog-dr backups test-restore` once a month, or use the playbook test-restore.
