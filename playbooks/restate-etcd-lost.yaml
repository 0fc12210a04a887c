schemaVersion: 1
id: restate-etcd-lost
title: "Restate: the etcd with the metadata is lost"
symptom: >
  The etcd that Restate keeps its metadata in does not answer, or answers and is empty; calls go on, and nothing can be
  reconfigured.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 30 }
appliesWhen:
  { finding: [METASTORE_LOST, METASTORE_UNREACHABLE], metaStoreKind: etcd, not: { finding: WRONG_CLUSTER } }
now: >
  The map of the logs cannot be read or changed. The logs are on the log-servers, untouched. Nodes that run have the map in
  their memory and go on with calls at full speed. What stops is change: no log can be moved, and a node that restarts now
  dies of the missing etcd.
doNot:
  - command: restarting a node that still runs
    because: >
      it does not come up without every address of the etcd, and the map in its memory is gone with it.
  - command: restatectl logs reconfigure
    because: it seals first and writes the chain second. Without the store the log is down from then on.
  - command: restatectl provision, once an empty etcd is there
    because: >
      it succeeds, and makes another cluster over your logs: a new fingerprint, and node ids given out anew. Nodes whose id
      changed die of it; others go on over their old log-stores.
  - command: restoring an old etcd snapshot and going on
    because: >
      nodes keep the newer map in their memory, every write of theirs fails, and the next reconfiguration takes its log down.
steps:
  - do: decide
    id: members
    phase: activation
    title: Is the etcd's data really gone?
    when: { finding: METASTORE_UNREACHABLE }
    why: >
      Members that can be started with their data are no disaster: started, they are the store again, and nothing needs to be
      rebuilt. This playbook is for when most of their data will never come back, or nobody can wait for it.
    question: Can most members of the etcd be started again with their data?
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the store serves. Nothing is rebuilt.
      - id: gone
        title: No, the data is gone for good
        consequence: >
          You start an empty etcd on the same addresses, and the map is put into it from the memory of the nodes. No node is
          restarted, and calls are not interrupted.
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their data
    when: { answer: { members: start-them } }
    why: With a majority running the store is whole again.
    instruction: |
      On each host: start etcd as always, with the data directory that it had.
    check: { not: { finding: METASTORE_LOST } }
    ifItFails: Nothing was changed. Answer this playbook's first question differently.
    undo: Nothing to undo.
  - do: manual
    id: empty-etcd
    phase: recovery
    title: Start an empty etcd on every address
    when: { finding: METASTORE_UNREACHABLE, answer: { members: gone } }
    why: >
      The nodes ask the addresses of their own configuration in turn, and one that does not answer fails them. So an empty etcd
      must answer on each of them before anything is written.
    instruction: |
      On each host: move the old data directory away (keep it), and start etcd with an empty one,
      with the same client and peer addresses, as a new cluster (--initial-cluster-state new).
      Do not run restatectl provision, and restart no node.
    check: { not: { finding: METASTORE_UNREACHABLE } }
    ifItFails: Nothing was changed. Calls go on.
    undo: Stop the empty etcd again.
  - do: ask
    id: replication
    phase: recovery
    title: How many copies did each record have?
    when: { finding: METASTORE_LOST, remembered: false, backup: none }
    why: >
      No node remembers, and there is no backup. It is default-replication in the nodes' own configuration (1 where nothing is
      said). If you are not sure, say the smaller number: too large a number counts records for complete that are not.
    question: default-replication of the nodes, like 2
    of: text
  - do: run
    id: rebuild
    phase: recovery
    title: Put the map into the etcd again
    when: { finding: METASTORE_LOST, any: [{ remembered: true }, { backup: some }] }
    why: >
      The map is taken from the memory of the nodes that run, completed from the log-servers and the backups, and written in one
      transaction, the leader epochs too: without those, nodes panic at the next failover. The nodes find it by themselves.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, not: { finding: [METASTORE_UNREACHABLE, WRONG_CLUSTER] } }
    consents: &consents
      accept-unproven: >
        Something could not be shown, and the plan says what, and what would supply it. If it is otherwise than assumed,
        records may be missing or hidden, or a service has to be registered again.
      accept-loss: >
        Records that only silent log-servers hold are given up, also acknowledged ones. Bringing one of them back with its
        directory loses nothing.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: &fails >
      All registers are written together, or none is. Nodes that run go on with calls meanwhile. What they remembered is in the
      run's own file. Resume it: it goes on where it stopped.
    undo: &undo Stop the etcd and start it empty again. Nodes that run keep the map in their memory.
  - do: run
    id: rebuild-blind
    phase: recovery
    title: Make the map again from the log-servers alone
    when: { finding: METASTORE_LOST, remembered: false, backup: none }
    why: >
      The log-servers tell every segment of every log and where it ends, and the markers in the nodes' directories their ids.
      What they do not tell is guessed, and the plan names each guess. Services are on no log-server: they are registered again
      afterwards.
    command: rebuild-metastore --from-loglets --replication ${replication}
    needs:
      { finding: METASTORE_LOST, remembered: false, not: { finding: [METASTORE_UNREACHABLE, WRONG_CLUSTER] } }
    consents: *consents
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: *fails
    undo: *undo
  - do: manual
    id: deployments
    phase: recovery
    title: Register the deployments again
    when: { finding: SERVICES_NONE }
    why: >
      Which services there are stood in the lost store only. Their state and their invocations did not: they go on as soon as
      the cluster knows where the services run.
    instruction: |
      For each deployment, with the address that it had:
        restate deployments register --force http://SERVICE:PORT
    check: { not: { finding: SERVICES_NONE } }
    ifItFails: Nothing is lost by waiting. Invocations of services that are not registered stay where they are.
    undo: Remove the deployment again.
  - do: run
    id: verify
    phase: reconstitution
    title: Hold the chains against the log-servers
    why: Every segment's records are looked for on the log-servers, every node must have the new map, every partition a leader.
    command: verify
    exits: [0, 3]
    ifItFails: Nothing is changed by it. It names the segments and the nodes that do not agree.
    undo: Nothing to undo, it only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the new map up
    when: { finding: BACKUP_BEHIND }
    why: The repository holds the old map and not the new one. The next disaster must find the new one.
    command: backup
    ifItFails: The cluster works. A recovery knows less until a backup is written.
    undo: Nothing to undo, it only adds a backup.
afterwards:
  - Delete the old etcd data only when `vlog-dr verify` says that everything is whole.
  - "Have a backup next time: `vlog-dr backup --follow` keeps services, rules and features too, which no log-server has."
