schemaVersion: 1
id: restate-etcd-lost
title: "Restate: the etcd with the metadata is lost"
symptom: The etcd that holds Restate's metadata is unreachable or empty. Calls continue, but nothing can be reconfigured.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 30 }
appliesWhen:
  { finding: [METASTORE_LOST, METASTORE_UNREACHABLE], metaStoreKind: etcd, not: { finding: WRONG_CLUSTER } }
now: >-
  The metadata cannot be read or changed, but the logs are intact on the log-servers. Running nodes have the metadata in
  memory and serve calls at full speed. However, no log can be moved, and a node that restarts now crashes because etcd is
  missing.
doNot:
  - command: restarting a running node
    because: it cannot start unless every etcd address responds, and the metadata in its memory would be lost.
  - command: restatectl logs reconfigure
    because: it seals the log before it writes the new chain. Without the metadata store that write fails, and the log stops.
  - command: restatectl provision, after starting an empty etcd
    because: >-
      it succeeds, and creates a different cluster on top of your logs, with a new fingerprint and reassigned node ids.
      Nodes whose id has changed crash, and the others write over their old log-stores.
  - command: restoring an old etcd snapshot by hand
    because: >-
      the nodes keep their newer metadata in memory, so all their writes fail, and the next reconfiguration stops its log.
steps:
  - do: decide
    id: members
    phase: activation
    title: Is the etcd's data really gone?
    when: { finding: METASTORE_UNREACHABLE }
    why: >-
      If the members can be started with their data, the metadata store works again and nothing needs to be rebuilt. Use
      this playbook if most of their data is permanently lost, or if you cannot wait for it.
    question: Can most members of the etcd be started again with their data?
    show: members
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the metadata store responds. Nothing is rebuilt.
      - id: gone
        title: No, the data is permanently lost
        consequence: >-
          You start an empty etcd at the same addresses, and the metadata is copied into it from the nodes' memory. No node
          is restarted, and calls are not interrupted. The keys of other applications are not restored.
      - id: survivor
        title: No, but keep the data of a surviving member or a snapshot
        consequence: >-
          vlog-dr creates a new etcd from a copy of that data, with the keys of other applications, and installs it on the
          hosts. The configuration must list `metaStore.members`.
        recommendedWhen: { memberAnswers: true }
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their data
    when: { answer: { members: start-them } }
    why: The metadata store works again as soon as a majority of its members is running.
    instruction: On each host, start etcd as usual with its original data directory.
    check: { not: { finding: METASTORE_LOST } }
    ifItFails: Nothing was changed. Run the playbook again, and give a different answer to its first question.
    undo: There is nothing to undo.
  - do: manual
    id: empty-etcd
    phase: recovery
    title: Start an empty etcd on every address
    when: { finding: METASTORE_UNREACHABLE, answer: { members: gone } }
    why: >-
      The nodes try each configured address in turn, and fail if one is unreachable. An empty etcd must therefore respond at
      every address before anything is written.
    instruction: |
      Stop etcd on every host first, including any member that has survived.
      On each host, move the old data directory away and keep it.
      Start etcd on all hosts at once, with an empty directory that its user owns
      and the same client and peer addresses, as a new cluster (--initial-cluster-state new).
      Do not run restatectl provision, and do not restart any node.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed. Calls continue.
    undo: Stop the empty etcd.
  - do: run
    id: force
    phase: recovery
    title: Create a new etcd from the surviving data
    when: { finding: METASTORE_UNREACHABLE, answer: { members: survivor } }
    why: >-
      The best copy is restored as a new cluster that old members cannot take over, and is completed from the nodes. If
      vlog-dr cannot start the members itself, it prints the commands for each host and waits until they take effect.
    command: force-new-cluster
    needs: { finding: METASTORE_UNREACHABLE, not: { finding: WRONG_CLUSTER } }
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: Running nodes keep serving calls. Old directories are moved aside and never deleted. Resume the playbook.
    undo: The old directories are kept next to the new ones, with the suffix `.old`.
  - do: ask
    id: replication
    phase: recovery
    title: How many copies did each record have?
    when: { finding: METASTORE_LOST, remembered: false, backup: none }
    why: >-
      No node has this number in memory, and there is no backup. It is default-replication in the nodes' configuration, or 1
      if that is not set. If you are unsure, give the smaller number, because a number that is too large treats incomplete
      records as complete.
    question: The default-replication of the nodes, such as 2
    of: text
  - do: run
    id: rebuild
    phase: recovery
    title: Write the metadata to etcd again
    when: { finding: METASTORE_LOST, any: [{ remembered: true }, { backup: some }] }
    why: >-
      The metadata is read from the memory of the running nodes, completed from the log-servers and the backups, and written
      to etcd. This includes the leader epochs, without which nodes panic at the next failover. The nodes pick it up
      automatically.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, not: { finding: [METASTORE_UNREACHABLE, WRONG_CLUSTER] } }
    consents: &consents
      accept-unproven: >-
        Part of the plan could not be proven; the plan says which part, and which source would supply it. If its assumption
        is wrong, records may be missing, or a service may have to be registered again. If the end of a segment is wrong,
        calls may run twice or never finish, and nodes may crash at every start.
      accept-loss: >-
        Records that exist only on unreachable log-servers are given up, even if they were acknowledged. To lose nothing,
        bring one of those nodes back with its directory instead.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: &fails >-
      Running nodes keep serving calls. The metadata from their memory is saved in the run's directory. Resume the playbook
      to continue from where it stopped.
    undo: &undo Stop etcd and start it empty again. Running nodes keep the metadata in memory.
  - do: run
    id: rebuild-blind
    phase: recovery
    title: Rebuild the metadata from the log-servers alone
    when: { finding: METASTORE_LOST, remembered: false, backup: none }
    why: >-
      The log-servers report every segment and its end, and the marker files in the nodes' directories give the node ids.
      The remaining values are guessed, and the plan lists each guess. The deployments and rules are recovered from the
      partitions, if possible.
    command: rebuild-metastore --from-loglets --replication ${replication}
    needs:
      { finding: METASTORE_LOST, remembered: false, not: { finding: [METASTORE_UNREACHABLE, WRONG_CLUSTER] } }
    consents: *consents
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: *fails
    undo: *undo
  - do: run
    id: finish
    phase: recovery
    title: Finish the rebuild that has stopped before the partitions started
    when: { finding: METASTORE_STALE }
    why: The nodes have joined, so the plan can read the records. It names any end of a segment that they do not decide.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_STALE }
    consents: *consents
    verify: { not: { finding: METASTORE_STALE } }
    ifItFails: *fails
    undo: *undo
  - do: run
    id: services
    phase: recovery
    title: Recover the deployments and rules from the partitions
    when: { finding: SERVICES_MISSING }
    why: >-
      The rebuild could not read the partitions' copy, and has left it intact. If the logs were trimmed, copy the data
      directory of a worker node to ./node-copy, and run `vlog-dr rebuild-metastore --from-data-dir node-copy --apply`.
    command: rebuild-metastore
    needs: { finding: SERVICES_MISSING }
    consents:
      accept-loss: >-
        The partitions permanently discard the only copy of the deployments, Kafka subscriptions or rules, and you must
        enter them again. Calls go to the deployments of the backup, which may be outdated. To lose nothing, supply a copy
        of a node's directory instead.
    verify: { not: { finding: SERVICES_MISSING } }
    ifItFails: The partitions keep their copy. Supply a source for it, and resume the playbook.
    undo: This cannot be undone. A copy that the partitions have discarded does not return.
  - do: manual
    id: deployments
    phase: recovery
    title: Register the deployments again
    when: { finding: SERVICES_NONE }
    why: >-
      The rebuild found no copy of the deployments, but the services' state and invocations have survived. They resume once
      the services are registered.
    instruction: |
      Register each deployment with its original address:
        restate deployments register --force http://SERVICE:PORT
    check: { not: { finding: SERVICES_NONE } }
    ifItFails: Waiting loses nothing. Invocations of unregistered services stay queued.
    undo: Remove the deployment.
  - do: run
    id: verify
    phase: reconstitution
    title: Compare the chains with the log-servers
    why: >-
      This checks that the log-servers have every segment's records, that every node has the new metadata, and that every
      partition has a leader.
    command: verify
    exits: [0, 3]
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
  - Keep the old etcd data until `vlog-dr verify` reports no problems.
  - >-
    Run `vlog-dr backup --follow` from now on. It also saves your services, rules and features, which the log-servers do not
    store.
