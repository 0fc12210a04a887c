schemaVersion: 1
id: restate-logserver-lost
title: "Restate: log-servers are unreachable or permanently lost"
symptom: >-
  Some Restate nodes are unreachable. If a log's last loglet cannot be sealed without them, that log accepts no records.
  Otherwise calls continue with fewer copies.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 60 }
appliesWhen:
  finding: [LOGLET_UNSEALABLE, SERVER_UNREACHABLE, STORAGE_DATA_LOSS]
  metaStore: [ok, degraded]
  not: { finding: WRONG_CLUSTER }
now: >-
  Acknowledged records may exist only on the unreachable nodes, but nothing is lost while their directories exist. Waiting
  loses nothing. Continuing without the nodes may lose records, and a node that is declared lost can never return with its
  directory.
doNot:
  - command: restatectl nodes set-storage-state --storage-state disabled --force
    because: >-
      it immediately and permanently gives up what may be the only copies of some records, without reporting which. This
      playbook shows the first lost record of every log before you consent.
  - command: retrying restatectl logs reconfigure
    because: each attempt seals the reachable log-servers and then fails. The log then stays down even if a node returns.
  - command: deleting an unreachable node's directory, or starting it with an empty one under its old name
    because: an empty log-store with an old node id wrongly reports that its records never existed.
  - command: forcing a seal at a guessed position
    because: a position above the true end blocks readers permanently, and one below it cuts off acknowledged records.
steps:
  - do: decide
    id: back
    phase: activation
    title: Wait for the nodes, or continue without them
    why: >-
      If a node returns with its directory, nothing is lost. If the directory is gone, waiting does not help, even if the node
      was started again with an empty one.
    question: Can the unreachable nodes return with their directories?
    show: servers
    options:
      - id: wait
        title: Yes, or perhaps - wait for them
        consequence: >-
          Nothing is lost or changed. You start the nodes or mount their disks elsewhere, and the playbook waits until they
          respond.
      - id: gone
        title: No, their directories are permanently lost
        consequence: >-
          The nodes are replaced. If the logs can be sealed without them, nothing is lost. Otherwise the records that only they held are
          given up. You see the first lost record and must type a confirmation before anything is changed.
        recommendedWhen: { downNodesWiped: true }
    recommended: wait
  - do: manual
    id: returned
    phase: recovery
    title: Start the unreachable nodes with their directories
    when: { answer: { back: wait } }
    why: Their log-stores may hold the only copies of some records, so an empty directory does not help.
    instruction: |
      Start restate-server on the unreachable nodes, with their original directories and names.
      If a machine is dead but its disk is intact, mount the disk on another machine,
      and start the node there with its original advertised address.
      Restate stops a node that `vlog-dr assess` reports with STORAGE_DATA_LOSS.
      If such a node has the directory that it last ran with, and not an older copy such as a snapshot, start it with:
        $ vlog-dr repair --readmit NAME --accept-unproven NAME --apply
    check: { not: { finding: [SERVER_UNREACHABLE, LOGLET_UNSEALABLE, STORAGE_DATA_LOSS] } }
    ifItFails: Nothing was changed. The logs are still waiting for the nodes.
    undo: There is nothing to undo.
  - do: run
    id: give-up
    phase: recovery
    title: Continue all logs without the lost nodes
    when: { finding: LOGLET_UNSEALABLE, answer: { back: gone } }
    why: >-
      All logs depend on the same nodes, so one plan covers them all. The lost nodes are removed, and each log is ended at
      the first record that its partition cannot read and continues in a new segment. The number of copies is reduced to fit
      the remaining nodes. The step is complete when every partition answers a call.
    command: rebuild-metastore --without-silent
    needs:
      {
        metaStore: [ok, degraded],
        any: [{ finding: LOGLET_UNSEALABLE }, { writable: false }],
        not: { finding: WRONG_CLUSTER },
      }
    consents:
      lost: >-
        You confirm that the node will never return with its directory. It is removed from every log, and records that only
        it held are given up. This cannot be undone.
      accept-loss: >-
        Records that only the lost nodes held are given up, even if they were acknowledged, together with all later records
        in the same log. The plan shows the first lost record.
      accept-unproven: Part of the plan could not be proven. The plan says which part, and which source would supply it.
      producers-stopped: You confirm that the listed producers send nothing until you have rewound them.
    verify: { writable: true, not: { finding: LOGLET_UNSEALABLE } }
    ifItFails: >-
      Some nodes may already be declared lost, but no record was deleted. Resume the playbook to continue from where it
      stopped.
    undo: This cannot be undone. A node that was declared lost stays out of the logs.
  - do: run
    id: rejoin
    phase: recovery
    title: Let the nodes that have lost their disks join again
    when: { answer: { back: gone }, finding: STORAGE_DATA_LOSS, not: { finding: LOGLET_UNSEALABLE } }
    each: { of: server, finding: STORAGE_DATA_LOSS }
    why: >-
      The node was started with an empty disk, and Restate has stopped it. It joins again under its name, and gets copies of
      the records and partitions.
    command: repair --rejoin ${server}
    needs: { metaStore: [ok, degraded], not: { finding: [LOGLET_UNSEALABLE, WRONG_CLUSTER] } }
    verify: { not: { finding: STORAGE_DATA_LOSS } }
    ifItFails: No data is lost. Calls continue with fewer copies.
    undo: This cannot be undone. The node can no longer return with its old directory.
  - do: manual
    id: replaced
    phase: recovery
    title: Replace the lost nodes
    when: { answer: { back: gone }, finding: SERVER_UNREACHABLE }
    why: >-
      The logs can be sealed without the lost nodes, so every acknowledged record has a copy elsewhere. Replace those nodes
      before another one fails.
    instruction: |
      Start new nodes with new names, empty directories, and the same cluster-name and metadata settings.
      Then run this command with the names of the lost nodes, which `vlog-dr assess` shows:
        $ vlog-dr repair --replace NAME --apply
      If a new node must have the name of a lost one, run this command instead:
        $ vlog-dr repair --rejoin NAME --apply
    check: { not: { finding: SERVER_UNREACHABLE } }
    ifItFails: No data is lost. Calls continue with fewer copies.
    undo: This cannot be undone. A disabled node stays out of the logs.
  - do: run
    id: verify
    phase: reconstitution
    title: Compare the chains with the log-servers
    why: The report then lists which records are present and which are missing in each segment.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output names the segments and nodes that disagree.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the metadata
    when: { finding: BACKUP_BEHIND }
    why: The metadata in the repository still lists the lost nodes. A later recovery will need the new version.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Never start a node that was declared lost with its old directory. Give the replacement nodes empty directories.
  - To restore the original number of copies, start new nodes and run `vlog-dr repair --apply`.
  - If you accepted a loss, inform the owners of the services which logs and which period are affected.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
