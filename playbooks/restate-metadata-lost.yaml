schemaVersion: 1
id: restate-metadata-lost
title: "Restate: the built-in metadata store has lost its majority"
symptom: >-
  The metadata store inside the Restate nodes has no leader and accepts no writes, because most of its members have lost
  their directories. At least one node has not been restarted.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 20 }
appliesWhen:
  finding: METASTORE_LOST
  metaStoreKind: restate
  remembered: true
  not: { finding: WRONG_CLUSTER }
now: >-
  The metadata (nodes, chains, partitions and services) cannot be read or changed, but the logs are intact on the
  log-servers. A node that has not been restarted holds the only complete copy of the metadata in its memory. Restarted
  nodes wait for the store and accept no records, so calls may be blocked.
doNot:
  - command: restarting a running node
    because: the metadata is in its memory. After a restart it would have to be reconstructed from the log-servers.
  - command: restatectl provision
    because: >-
      it succeeds, and creates a different cluster on top of your logs, with a new fingerprint and reassigned node ids.
      Nodes whose id has changed crash, and the others write over their old log-stores.
  - command: restatectl logs reconfigure
    because: it seals the log before it writes the new chain. Without the metadata store that write fails, and the log stops.
  - command: deleting a node's data directory to make it start
    because: its log-store holds acknowledged records, and its marker file may be the only record of its node id.
steps:
  - do: decide
    id: members
    phase: activation
    title: Are the directories really gone?
    why: >-
      If the nodes are only stopped, start them with their directories, and nothing needs to be rebuilt. Use this playbook
      if most of the replicated-metadata-server directories are permanently lost.
    question: Can most of the store's members be started again with their directories?
    show: servers
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the metadata store responds. Nothing is rebuilt.
      - id: gone
        title: No, most of them are permanently lost
        consequence: >-
          The store is rebuilt from the nodes' memory, with the same fingerprint and node ids. The metadata is saved first,
          and then the running nodes are stopped one at a time.
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their directories
    when: { answer: { members: start-them } }
    why: The metadata store works again as soon as a majority of its members is running.
    instruction: |
      On each host, start restate-server as usual with its original directory.
      Do not restart a running node.
    check: { not: { finding: METASTORE_LOST } }
    ifItFails: Nothing was changed. Run the playbook again, and give a different answer to its first question.
    undo: There is nothing to undo.
  - do: decide
    id: logs
    phase: recovery
    title: Are their log-stores gone, too?
    when: { finding: LOGLET_UNSEALABLE, answer: { members: gone } }
    why: >-
      So many log-servers are unreachable that the logs cannot continue without them. If a node returns with its log-store,
      nothing is lost, even if its part of the metadata store is gone.
    question: Can the unreachable nodes be started again with their log-stores?
    options:
      - id: return
        title: Yes, or perhaps - rebuild the metadata store first
        consequence: The store is rebuilt. The logs accept records again when enough of the unreachable nodes have returned.
      - id: gone
        title: No, their disks are permanently lost - continue with the remaining nodes
        consequence: >-
          The store is rebuilt, and every log continues without the lost nodes. You see the first lost record of each log
          and must type a confirmation before anything is changed.
    recommended: return
  - do: run
    id: go-on
    phase: recovery
    title: Rebuild the metadata store, and continue without the lost nodes
    when: { finding: METASTORE_LOST, answer: { logs: gone } }
    why: >-
      One plan covers the store and all logs, using the memory and log-stores of the remaining nodes. The step is complete
      when every partition answers a call.
    command: rebuild-metastore --without-silent
    needs: { finding: METASTORE_LOST, remembered: true, not: { finding: WRONG_CLUSTER } }
    consents:
      lost: >-
        You confirm that the node will never return with its directory. It is removed from every log, and records that only
        it held are given up. This cannot be undone.
      accept-loss: >-
        Records that only the lost nodes held are given up, even if they were acknowledged, together with all later records
        in the same log. The plan shows the first lost record.
      accept-unproven: Part of the plan could not be proven. The plan says which part, and which source would supply it.
      old-metastore-destroyed: You confirm that no unreachable node will return with its part of the old metadata store.
      producers-stopped: You confirm that the listed producers send nothing until you have rewound them.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: >-
      No record was deleted. The metadata from the nodes' memory is saved in the run's directory. Resume the playbook to
      continue from where it stopped.
    undo: This cannot be undone. A node that was declared lost stays out of the logs.
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the metadata store from the nodes' memory
    when: { finding: METASTORE_LOST, answer: { members: gone }, not: { answer: { logs: gone } } }
    why: >-
      The metadata is read from the running nodes, completed from the log-servers and the backups, and saved to a file. The
      survivors' parts of the old store are moved aside, and a new store is provisioned with the original nodes
      configuration. All registers are then written to it, including the leader epochs, without which nodes would panic
      later.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, remembered: true, not: { finding: WRONG_CLUSTER } }
    consents:
      old-metastore-destroyed: >-
        You confirm that no unreachable node will return with its part of the old metadata store. If enough of them do,
        there will be two stores, and two clusters will write to the same logs.
      accept-unproven: >-
        Part of the plan could not be proven; the plan says which part, and which source would supply it. If its assumption
        is wrong, records may be missing, or a service may have to be registered again. If the end of a segment is wrong,
        calls may run twice or never finish, and nodes may crash at every start.
      accept-loss: >-
        Records that exist only on unreachable log-servers are given up, even if they were acknowledged. To lose nothing,
        bring one of those nodes back with its directory instead.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: >-
      No record was changed. The metadata from the nodes' memory is saved in the run's directory, and the survivors' parts
      of the old store are kept with the suffix `.old`. Resume the playbook to continue from where it stopped.
    undo: Stop all nodes and move the `.old` directories back. The store is then in the same broken state as before.
  - do: run
    id: verify
    phase: reconstitution
    title: Compare the chains with the log-servers
    why: >-
      This checks that the log-servers have every segment's records, that every node has the new metadata, and that every
      partition has a leader.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing was changed. The output names the segments and nodes that disagree.
    undo: There is nothing to undo, because this step only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back up the new metadata
    when: { finding: BACKUP_BEHIND }
    why: The repository has only the metadata from before this recovery. A later recovery will need the new version.
    command: backup --no-data
    ifItFails: The cluster works. Until a backup is written, a later recovery has less evidence.
    undo: There is nothing to undo, because this step only adds a backup.
afterwards:
  - Before you start a node that was unreachable during the recovery, move its old replicated-metadata-server directory away.
  - >-
    Run `vlog-dr backup --follow` from now on. It also saves your services, rules and features, which the log-servers do not
    store.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
