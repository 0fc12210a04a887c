schemaVersion: 1
id: restate-awaiting-provisioning
title: "Restate: all nodes wait to be provisioned, and none remembers"
symptom: >
  The nodes were restarted without their metadata. They answer, say that they await provisioning via restatectl provision,
  and take no calls.
severity: critical
drivers: [restate]
minutes: { least: 5, most: 30 }
appliesWhen:
  finding: METASTORE_LOST
  metaStoreKind: restate
  remembered: false
  not: { finding: WRONG_CLUSTER }
now: >
  The map of the logs is in no node's memory and in no store. All records are still on the log-servers, and the log-servers
  answer: the chains can be made again from them, and a backup has the rest. Nothing gets worse by waiting. One
  command would make it worse, and the nodes' own log proposes it.
doNot:
  - command: restatectl provision
    because: >
      it succeeds, and makes another cluster over your logs: a new fingerprint, and node ids given out anew. Nodes whose id
      changed die of it; others go on over their old log-stores, and what was acknowledged before is out of reach.
  - command: starting with auto-provision = true
    because: it is the same command, run by the first node that starts.
  - command: deleting the data directories for a clean start
    because: they hold every acknowledged record. Without them there is nothing to recover.
steps:
  - do: decide
    id: provision
    phase: activation
    title: The nodes ask for `restatectl provision`
    why: >
      A node without metadata cannot know that there was a cluster, so it asks for a new one. The log-store in its directory
      does know: it carries the old node id and the old logs. Provisioned anew, the cluster gives out ids by who joins first,
      and starts every log at its beginning.
    question: What is to become of what these nodes hold?
    options:
      - id: recover
        title: It is to be kept - put the old map back
        consequence: >
          The chains are made again from the log-servers (and from a backup), with the same fingerprint and the same node ids.
          The cluster goes on where it stopped.
      - id: provision
        title: Run `restatectl provision`, as the nodes say
        consequence: >
          Refused here. It cannot be taken back: nodes write new logs over the old ones, and every invocation and all state that
          was not in a snapshot is out of reach.
        stop: >
          Nothing was provisioned, and nothing was changed. If the old logs are really not wanted, stop all nodes, move their
          data directories away, and provision nodes that start empty: then nothing is written over anything.
    recommended: recover
  - do: ask
    id: replication
    phase: recovery
    title: How many copies did each record have?
    when: { backup: none, answer: { provision: recover } }
    why: >
      No log-server and no marker says it. It is default-replication in the nodes' own configuration (1 where nothing is
      said). If you are not sure, say the smaller number: too large a number counts records for complete that are not.
    question: default-replication of the nodes, like 2
    of: text
  - do: run
    id: rebuild
    phase: recovery
    title: Make the store again from the backup and the log-servers
    when: { finding: METASTORE_LOST, backup: some, answer: { provision: recover } }
    why: >
      The newest backup has nodes, partitions, services and features as they were; the log-servers have every segment that was
      added since. The store is provisioned with the original nodes configuration, never anew.
    command: rebuild-metastore --from-loglets
    needs: { finding: METASTORE_LOST, backup: some, not: { finding: WRONG_CLUSTER } }
    consents: &consents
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
    ifItFails: &fails >
      No record is touched by it, and it never provisions anew. A node whose directory is gone has an id that nobody tells: run
      the command above by hand with `--node NAME=ID`, as logs and dashboards knew it. Otherwise resume it.
    undo: &undo >
      With all nodes stopped, the new replicated-metadata-server directories can be moved away: then they wait as before.
  - do: run
    id: rebuild-blind
    phase: recovery
    title: Make the store again from the log-servers alone
    when: { finding: METASTORE_LOST, backup: none, answer: { provision: recover } }
    why: >
      The log-servers tell every segment of every log and what of it may have been acknowledged, and the markers in the nodes'
      directories their ids.
      What they do not tell is guessed, and the plan names each guess and what would supply it. Services are on no log-server:
      they are registered again afterwards.
    command: rebuild-metastore --from-loglets --replication ${replication}
    needs: { finding: METASTORE_LOST, backup: none, not: { finding: WRONG_CLUSTER } }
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
      Which services there are stood in the lost store only. Their state and their invocations did not: those that had not
      begun go on as soon as the cluster knows where the services run. Those that had begun stay pinned to the deployment that
      is lost: a new registration has another id, and they hold up their objects until somebody ends them.
    instruction: |
      For each deployment, with the address that it had:
        restate deployments register --force http://SERVICE:PORT
      The rebuild listed the invocations that are pinned to a lost deployment. Kill each one:
        restate invocations kill INVOCATION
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
  - Find out what deleted the metadata, and why all nodes were restarted at once. Keep auto-provision off.
  - "Have a backup next time: `vlog-dr backup --follow` keeps services, rules and features too, which no log-server has."
