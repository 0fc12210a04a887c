schemaVersion: 1
id: metastore-member-lost
title: A member of etcd or ZooKeeper is missing
symptom: >-
  The MetaStore still has its majority, but a member is down, has lost its disk, or has not joined. An etcd member with an
  empty disk exits with "has already been bootstrapped".
severity: warning
drivers: [native, restate]
minutes: { least: 2, most: 15 }
appliesWhen:
  finding: METASTORE_DEGRADED
  metaStore: degraded
  any:
    - { metaStoreKind: etcd }
    - { metaStoreKind: zookeeper, memberDown: true }
  not:
    finding:
      [
        METASTORE_SPLIT,
        METASTORE_LOST,
        METASTORE_STALE,
        REGISTER_UNREADABLE,
        FORK,
        CONTRADICTION,
        WRONG_CLUSTER,
      ]
now: >-
  No data is lost, because the other members have all of it. The MetaStore keeps serving during this playbook, but it may not
  survive the failure of another member.
doNot:
  - command: restarting the members that still serve
    because: the MetaStore may lose its majority.
  - command: restoring a snapshot on the failed member, or etcd --force-new-cluster
    because: that member would form a second MetaStore with outdated data.
  - command: starting members with data from before a recovery
    because: they could form the old cluster again.
steps:
  - do: decide
    id: member
    phase: activation
    title: Does the member still have its data?
    when: { memberDown: true }
    why: >-
      A member that returns with its data catches up by itself. A member whose data is lost or damaged must join again, and
      receive a copy from the others.
    question: Can every member that is down be started again with its data?
    show: members
    options:
      - id: start
        title: Yes, the data is intact
        consequence: You start the member, and the playbook waits until it serves.
      - id: replace
        title: No, and its host or a replacement is running
        consequence: >-
          The member joins again without its data. The host needs the member's usual settings, and the address that is in
          the configuration of vlog-dr.
        recommendedWhen: { downMembers: wiped }
      - id: later
        title: No, and there is no host for it yet
        consequence: The playbook ends without changing anything.
        stop: >-
          Install a host with the settings of the lost member. If it has a new address, see docs/native/lost-member.md. Then
          run the guide again.
    recommended: start
  - do: ask
    id: lost
    phase: activation
    title: Choose the members to replace
    when: { answer: { member: replace }, memberDown: true }
    why: Start any other member that is down first, because etcd accepts a new member only while all others are connected.
    question: Which members have lost their data?
    of: members
  - do: manual
    id: started
    phase: recovery
    title: Start the member with its data
    when: { answer: { member: start } }
    why: It receives the changes that it has missed from the other members.
    instruction: Start the member on its host as usual. If it is running, check its log and the network.
    check: { memberDown: false, metaStore: [ok, degraded] }
    ifItFails: Nothing was changed. If the member cannot start, run the playbook again and replace it.
    undo: There is nothing to undo.
  - do: run
    id: replace
    phase: recovery
    title: Replace the member
    when: { answer: { member: replace }, memberDown: true }
    why: >-
      While a majority serves, this command keeps the cluster, and changes only the members that do not serve. If vlog-dr
      cannot control the host, it prints the commands for it and waits until they take effect.
    command: force-new-cluster --replace ${lost}
    needs: { metaStore: degraded, not: { finding: [METASTORE_SPLIT, METASTORE_LOST, METASTORE_STALE] } }
    verify: { metaStore: ok, not: { finding: METASTORE_SPLIT } }
    ifItFails: >-
      The other members keep serving. Make sure that every host is running, and that vlog-dr can log in to it. Then run the
      guide again.
    undo: The old data stays on the host, with the suffix `.old`. Do not start the member on it again.
  - do: run
    id: add
    phase: recovery
    title: Add the members that have not joined
    when: { metaStore: degraded, metaStoreKind: etcd, memberDown: false }
    why: >-
      The configuration names members that have no vote in etcd. Each joins as a learner, and gets its vote when it has caught
      up. If you no longer want such a member, stop here and remove it from the configuration.
    command: force-new-cluster
    needs: { metaStore: degraded, not: { finding: [METASTORE_SPLIT, METASTORE_LOST, METASTORE_STALE] } }
    verify: { metaStore: ok, not: { finding: METASTORE_SPLIT } }
    ifItFails: The other members keep serving. Run the guide again when the hosts of the missing members are ready.
    undo: Remove the member with `etcdctl member remove`. Any old data stays on its host, with the suffix `.old`.
afterwards:
  - Run `vlog-dr doctor` to check that the next recovery could use every host.
