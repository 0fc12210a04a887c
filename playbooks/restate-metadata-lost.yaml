schemaVersion: 1
id: restate-metadata-lost
title: "Restate: the nodes' own metadata store has lost its majority"
symptom: >
  The metadata store inside the Restate nodes has no leader and takes no writes, because most of its members lost their
  directories; at least one node still runs as it did.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 20 }
appliesWhen:
  finding: METASTORE_LOST
  metaStoreKind: restate
  remembered: true
  not: { finding: WRONG_CLUSTER }
now: >
  The map of the logs (nodes, chains, partitions, services) cannot be read or changed. The logs themselves are on the
  log-servers, untouched. A node that was not restarted has the whole map in its memory, and nowhere else. Nodes that were
  restarted wait for the store and take no records, so calls may stand still.
doNot:
  - command: restarting a node that still runs
    because: the map is in its memory. After a restart it is gone, and has to be pieced together from the log-servers.
  - command: restatectl provision
    because: >
      it succeeds, and makes another cluster over your logs: a new fingerprint, and node ids given out anew. Nodes whose id
      changed die of it; others go on over their old log-stores.
  - command: restatectl logs reconfigure
    because: it seals first and writes the chain second. Without the store the log is down from then on.
  - command: deleting a node's data directory to make it start
    because: its log-store holds acknowledged records, and its marker is the only place where a lost node id stands.
steps:
  - do: decide
    id: members
    phase: activation
    title: Are the directories really gone?
    why: >
      Nodes that are only stopped are no disaster: started with their directories they are the store again, and nothing needs
      to be rebuilt. This playbook is for when most of the replicated-metadata-server directories will never come back.
    question: Can most of the store's members be started again with their directories?
    options:
      - id: start-them
        title: Yes, they can be started
        consequence: You start them, and the playbook waits until the store serves. Nothing is rebuilt.
      - id: gone
        title: No, most of them are gone for good
        consequence: >
          The store is made again from what the nodes remember, with the same fingerprint and the same node ids. Nodes that
          still run are stopped one after the other, after what they remember is kept.
    recommended: gone
  - do: manual
    id: started
    phase: recovery
    title: Start the members with their directories
    when: { answer: { members: start-them } }
    why: With a majority running the store is whole again.
    instruction: |
      On each host: start restate-server as always, with the directory that it had.
      Do not restart a node that runs.
    check: { not: { finding: METASTORE_LOST } }
    ifItFails: Nothing was changed. Answer this playbook's first question differently.
    undo: Nothing to undo.
  - do: decide
    id: logs
    phase: recovery
    title: Are their log-stores gone, too?
    when: { finding: LOGLET_UNSEALABLE, answer: { members: gone } }
    why: >
      So many log-servers are silent that the logs cannot go on without them. Where a node comes back with its log-store, nothing
      is lost, also if its part of the metadata store is gone.
    question: Can the silent nodes be started again with their log-stores?
    options:
      - id: return
        title: Yes, or perhaps - the store first
        consequence: The store is made again. Logs take records when enough of the silent nodes are back.
      - id: gone
        title: No, their disks are gone for good - go on with the nodes that are left
        consequence: >
          The store is made again, and every log goes on without the lost nodes. You see from which record on each loses what only
          they had, and type the loss in full, before anything is done.
    recommended: return
  - do: run
    id: go-on
    phase: recovery
    title: Make the store again, and go on without the lost nodes
    when: { finding: METASTORE_LOST, answer: { logs: gone } }
    why: >
      One plan for the store and all logs, from the memory and the log-stores of the nodes that are left. It has ended when every
      partition answers a call.
    command: rebuild-metastore --without-silent
    needs: { finding: METASTORE_LOST, remembered: true, not: { finding: WRONG_CLUSTER } }
    consents:
      lost: >
        The node never comes back with its directory. It is out of every log from now on, and what only it had is given up. This
        cannot be undone.
      accept-loss: >
        Records that only the lost nodes had are given up, also acknowledged ones, and what lies behind such a record. The plan
        says from which one on.
      accept-unproven: >
        Something could not be shown, and the plan says what, and what would supply it.
      old-metastore-destroyed: >
        You state that no silent node comes back with its part of the old store.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: >
      No record is deleted by it. What the nodes remembered is in the run's own file. Resume it: it goes on where it stopped.
    undo: It cannot be undone. A node that was declared lost stays out of the logs.
  - do: run
    id: rebuild
    phase: recovery
    title: Make the store again from what the nodes remember
    when: { finding: METASTORE_LOST, answer: { members: gone }, not: { answer: { logs: gone } } }
    why: >
      The map is taken from the memory of the nodes that run, completed from the log-servers and the backups, and kept in a
      file. Survivors' parts of the old store are set aside, a new store is provisioned with the original nodes
      configuration, and all registers are written into it, the leader epochs too: without those, nodes panic later.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, remembered: true, not: { finding: WRONG_CLUSTER } }
    consents:
      old-metastore-destroyed: >
        You state that no silent node comes back with its part of the old store. If one does, and others follow, there are two
        stores, and two clusters write the same logs.
      accept-unproven: >
        Something could not be shown, and the plan says what, and what would supply it. If it is otherwise than assumed,
        records may be missing or hidden, or a service has to be registered again.
      accept-loss: >
        Records that only silent log-servers hold are given up, also acknowledged ones. Bringing one of them back with its
        directory loses nothing.
    verify: { not: { finding: METASTORE_LOST }, writable: true }
    ifItFails: >
      No record is touched by it. What the nodes remembered is in the run's own file, and survivors' parts of the store lie
      beside their old place, as `.old`. Resume it: it goes on where it stopped.
    undo: >
      With all nodes stopped, the `.old` directories can be put back: then the store is as lost as it was.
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
  - "A node that was silent meanwhile must not start with its old replicated-metadata-server directory: move it away first."
  - "Have a backup next time: `vlog-dr backup --follow` keeps services, rules and features too, which no log-server has."
