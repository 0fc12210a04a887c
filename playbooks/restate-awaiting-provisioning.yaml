schemaVersion: 1
id: restate-awaiting-provisioning
title: "Restate: all nodes lost their metadata and await provisioning"
symptom: >-
  The nodes were restarted without their metadata. They report that they await provisioning via restatectl provision, and
  accept no calls.
severity: critical
drivers: [restate]
minutes: { least: 5, most: 30 }
appliesWhen:
  finding: METASTORE_LOST
  metaStoreKind: restate
  remembered: false
  not: { finding: WRONG_CLUSTER }
now: >-
  Neither the metadata store nor any node's memory has the metadata. All records are still on the log-servers, so the chains
  can be rebuilt from them, and a backup can supply the rest. Waiting does no harm. Do not run the command that the nodes'
  own log suggests.
doNot:
  - command: restatectl provision
    because: >-
      it succeeds, and creates a different cluster on top of your logs, with a new fingerprint and reassigned node ids.
      Nodes whose id has changed crash, the others write over their old log-stores, and earlier records become unreachable.
  - command: starting with auto-provision = true
    because: the first node that starts would run the same provisioning.
  - command: deleting the data directories for a clean start
    because: they hold every acknowledged record. Without them there is nothing to recover.
steps:
  - do: decide
    id: provision
    phase: activation
    title: The nodes ask for `restatectl provision`
    why: >-
      A node without metadata cannot know that a cluster existed, so it asks for a new one. Its log-store still holds the
      old node id and the old logs. A newly provisioned cluster assigns ids in the order in which nodes join, and starts
      every log from the beginning.
    question: Do you want to keep the data on these nodes?
    options:
      - id: recover
        title: Yes - rebuild the metadata
        consequence: >-
          The chains are rebuilt from the log-servers and any backup, with the same fingerprint and node ids. The cluster
          resumes where it stopped.
      - id: provision
        title: No - run `restatectl provision`, as the nodes suggest
        consequence: >-
          The playbook refuses to do this, because it cannot be undone. The nodes would write new logs over the old ones,
          and all invocations and state that are not in a snapshot would be lost.
        stop: >-
          Nothing was provisioned, and nothing was changed. If you really do not want the old logs, stop all nodes, move
          their data directories away, and provision the empty nodes. That overwrites nothing.
    recommended: recover
  - do: ask
    id: replication
    phase: recovery
    title: How many copies did each record have?
    when: { backup: none, answer: { provision: recover } }
    why: >-
      The log-servers do not store this number. It is default-replication in the nodes' configuration, or 1 if that is not
      set. If you are unsure, give the smaller number, because a number that is too large treats incomplete records as
      complete.
    question: The default-replication of the nodes, such as 2
    of: text
  - do: run
    id: rebuild
    phase: recovery
    title: Rebuild the metadata store from the backup and the log-servers
    when:
      finding: METASTORE_LOST
      backup: some
      answer: { provision: recover }
      not: { finding: LOGLET_UNSEALABLE }
    why: >-
      The newest backup supplies the nodes, partitions, services and features. The log-servers supply every segment added
      since then. The store is provisioned with the original nodes configuration, so the cluster keeps its identity.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, backup: some, not: { finding: WRONG_CLUSTER } }
    consents: &consents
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
    ifItFails: &fails >-
      No record was changed, and no new cluster was provisioned. If a node's directory is lost, its id is unknown; run the
      command above by hand with `--node NAME=ID`, using the id from your logs or dashboards. Otherwise resume the playbook.
    undo: &undo >-
      Stop all nodes and move the new replicated-metadata-server directories away. The nodes then wait for provisioning as
      before.
  - do: run
    id: store
    phase: recovery
    title: Give the surviving nodes a metadata store
    when: { finding: METASTORE_LOST, backup: some, answer: { provision: recover } }
    why: >-
      The logs cannot continue without the missing nodes. A survivor reports the state of its partitions only after it has
      joined, so the store comes first. The logs accept no records until the missing nodes return or are given up.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, backup: some, not: { finding: WRONG_CLUSTER } }
    consents: *consents
    verify: { not: { finding: METASTORE_LOST } }
    ifItFails: *fails
    undo: *undo
  - do: run
    id: rebuild-blind
    phase: recovery
    title: Rebuild the metadata store from the log-servers alone
    when: { finding: METASTORE_LOST, backup: none, answer: { provision: recover } }
    why: >-
      The log-servers report every segment and the records that may have been acknowledged, and the marker files in the
      nodes' directories give the node ids. The remaining values are guessed, and the plan lists each guess with the source
      that would supply it. The deployments and rules are recovered from the partitions, if possible.
    command: rebuild-metastore --from-loglets --replication ${replication}
    needs: { finding: METASTORE_LOST, backup: none, not: { finding: WRONG_CLUSTER } }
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
    id: survivors
    phase: recovery
    title: Continue all logs without the missing nodes
    when: { finding: LOGLET_UNSEALABLE, answer: { provision: recover } }
    why: Give the missing nodes up only if their disks are permanently lost. The step is complete when every partition answers a call.
    command: rebuild-metastore --without-silent
    needs: { finding: LOGLET_UNSEALABLE, not: { finding: WRONG_CLUSTER } }
    consents:
      lost: >-
        You confirm that the node will never return with its directory. It is removed from every log, and records that only
        it held are given up. This cannot be undone.
      accept-loss: >-
        Records that only the lost nodes held are given up, even if they were acknowledged, together with all later records
        in the same log. The plan shows the first lost record.
      accept-unproven: Part of the plan could not be proven. The plan says which part, and which source would supply it.
      producers-stopped: You confirm that the listed producers send nothing until you have rewound them.
    verify: { not: { finding: LOGLET_UNSEALABLE }, writable: true }
    ifItFails: No record was deleted. Resume the playbook to continue from where it stopped.
    undo: This cannot be undone. A node that was declared lost stays out of the logs.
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
      The rebuild found no copy of the deployments, but the services' state and invocations have survived. Invocations that
      had not started resume once the services are registered. Those that had started stay pinned to the lost deployment,
      because a new registration gets a new id, and they block their objects until you move them.
    instruction: |
      Register each deployment with its original address:
        restate deployments register --force http://SERVICE:PORT
      The rebuild listed the invocations that are pinned to a lost deployment. Move each one to the same code:
        restate invocations resume INVOCATION --deployment latest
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
  - Find out what deleted the metadata, and why all nodes were restarted at once. Keep auto-provision off.
  - >-
    Run `vlog-dr backup --follow` from now on. It also saves your deployments, rules and features, so that a
    rebuild can put all of them back into the store.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
