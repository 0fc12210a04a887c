schemaVersion: 1
id: move-log
title: Planned - move a log off overloaded servers, and back
symptom: The servers that hold a log need maintenance, keep failing, or are overloaded by other work such as a database.
severity: planned
drivers: [native]
minutes: { least: 2, most: 480 }
appliesWhen:
  metaStore: [ok, degraded]
  any: [{ writable: true }, { zookeeper: true }]
  not:
    {
      finding:
        [METASTORE_STALE, FORK, CONTRADICTION, LOGLET_UNSEALABLE, RECOVERY_NOT_VERIFIED, METASTORE_LOST],
    }
now: >-
  An ordinary reconfiguration moves the log to other servers, or to a ZooKeeper ensemble if one is configured: appends
  pause briefly, and clients follow automatically. Existing entries stay on their servers and remain readable.
doNot:
  - command: stopping the servers first
    because: appends would wait until a client reconfigures the log. Move the log first, and then stop the servers.
  - command: retire
    because: retiring a server is permanent. Moving a log is not.
steps:
  - do: ask
    id: log
    phase: activation
    title: Choose the log
    why: The playbook moves one log at a time. Other logs are not affected.
    question: Which log do you want to move?
    of: log
  - do: decide
    id: target
    phase: activation
    title: Choose where the log continues
    when: { zookeeper: true }
    why: A ZooKeeper ensemble does not depend on any LogServer, but it keeps every entry in memory.
    question: Where should the log continue?
    options:
      - id: servers
        title: On other LogServers
        consequence: You name the servers to avoid. Enough other servers must be healthy.
      - id: zookeeper
        title: On the ZooKeeper ensemble
        consequence: No LogServer receives appends of this log until you move it back.
        recommendedWhen: { writable: false }
    recommended: servers
  - do: ask
    id: servers
    phase: activation
    title: Choose the servers to avoid
    when: { not: { answer: { target: zookeeper } } }
    why: The log continues on any other servers that its rules allow. If too few remain, the plan says so.
    question: Which servers should the log leave?
    of: servers
    from: { state: ok }
  - do: run
    id: move
    phase: recovery
    title: Move the log
    when: { not: { answer: { target: zookeeper } } }
    why: >-
      The last loglet is sealed, and the log continues in a new one on other servers. The old servers receive no more
      appends, but still serve reads of their entries.
    command: reconfigure ${log} --exclude ${servers}
    needs:
      { metaStore: [ok, degraded], writable: true, not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    verify: { writable: true, avoids: { servers: "${servers}", logs: "${log}" } }
    ifItFails: The log continues in either its old or its new loglet. No entry is lost.
    undo: The next step moves the log back.
  - do: run
    id: move-to-zookeeper
    phase: recovery
    title: Move the log to ZooKeeper
    when: { answer: { target: zookeeper } }
    why: >-
      The last loglet is sealed, and the log continues in a new one on the ensemble. The LogServers receive no more
      appends, but still serve reads of their entries.
    command: reconfigure ${log} --kind zookeeper
    needs:
      { metaStore: [ok, degraded], zookeeper: true, not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    verify: { appendsTo: { kind: zookeeper, logs: "${log}" } }
    ifItFails: The log continues in either its old or its new loglet. No entry is lost.
    undo: The next step moves the log back.
  - do: decide
    id: back
    phase: reconstitution
    title: Decide whether to move the log back
    why: >-
      The log can stay on its new servers for as long as you like. To decide later, stop here with Ctrl-C, and resume the
      playbook when the old servers are free.
    question: Move the log back now?
    options:
      - id: back
        title: Yes, its servers are free again
        consequence: An ordinary reconfiguration chooses from all servers again.
      - id: stay
        title: No, leave it where it is
        consequence: The playbook ends. Unless the log is on ZooKeeper, any later reconfiguration may choose those servers again.
    recommended: back
  - do: run
    id: move-back
    phase: reconstitution
    title: Move the log back
    when: { answer: { back: back }, not: { answer: { target: zookeeper } } }
    why: The new loglet may use the original servers again.
    command: reconfigure ${log}
    needs:
      { metaStore: [ok, degraded], writable: true, not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    verify: { writable: true }
    ifItFails: The log continues in either its current or its new loglet. No entry is lost.
    undo: Run this playbook again.
  - do: run
    id: move-from-zookeeper
    phase: reconstitution
    title: Move the log back to the LogServers
    when: { answer: { back: back, target: zookeeper } }
    why: The new loglet is a native one again. The entries that were appended in the meantime stay on the ensemble.
    command: reconfigure ${log} --kind native
    needs:
      { metaStore: [ok, degraded], zookeeper: true, not: { finding: [METASTORE_STALE, FORK, CONTRADICTION] } }
    verify: { appendsTo: { kind: native, logs: "${log}" } }
    ifItFails: The log continues in either its current or its new loglet. No entry is lost.
    undo: Run this playbook again.
afterwards:
  - when: { answer: { target: zookeeper } }
    text: >-
      The ensemble keeps its entries in memory until the log is trimmed past them. If the log is still on it,
      a reconfiguration with `--kind native` moves it back.
  - Run `vlog-dr place` to see which failures the log can survive on its new servers.
