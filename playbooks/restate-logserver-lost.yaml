schemaVersion: 1
id: restate-logserver-lost
title: "Restate: log-servers are silent, or gone for good"
symptom: >
  Restate nodes do not answer. If they are so many that the last loglet of a log cannot be sealed without them, the log takes
  no records; else calls go on with fewer copies.
severity: critical
drivers: [restate]
minutes: { least: 3, most: 60 }
appliesWhen:
  finding: [LOGLET_UNSEALABLE, SERVER_UNREACHABLE]
  metaStore: [ok, degraded]
  not: { finding: WRONG_CLUSTER }
now: >
  Nothing is lost as long as the silent nodes' directories exist: acknowledged records may be on them alone. Waiting loses
  nothing. Going on without them may lose records, and a node that was declared lost can never come back with its directory.
doNot:
  - command: restatectl nodes set-storage-state --storage-state disabled --force
    because: >
      it declares records lost that may be the only copies, at once and for good, and says nothing of where. The plan of this
      playbook says from which record on, for every log, before you consent.
  - command: restatectl logs reconfigure, again and again
    because: >
      each try seals the log-servers that answer and fails at the others: the log is down then, also if a node comes back.
  - command: deleting a silent node's directory, or starting it with an empty one under its old name
    because: an empty log-store under an old node id says that there are no records where there were some.
  - command: a forced seal at a guessed position
    because: above the true end readers get stuck for good; below it acknowledged records are cut off.
steps:
  - do: decide
    id: back
    phase: activation
    title: Wait for them, or go on without
    why: >
      A node that returns with its directory brings everything back, and nothing is lost. If the directory is gone, waiting is
      of no use.
    question: Can the silent nodes come back with their directories?
    options:
      - id: wait
        title: Yes, or perhaps - wait for them
        consequence: >
          Nothing is lost and nothing is changed. You start them, or mount their disks elsewhere; the playbook looks until they
          answer.
      - id: gone
        title: No, they are gone for good - go on without
        consequence: >
          Where the logs can be ended without them, nothing is lost. Where they cannot, records that only the lost nodes had are
          given up: you see from which one on, and type the loss in full, before anything is done.
    recommended: wait
  - do: manual
    id: returned
    phase: recovery
    title: Start the silent nodes with their directories
    when: { answer: { back: wait } }
    why: Their log-stores hold what may be the only copies. Another directory does not.
    instruction: |
      Start restate-server on the silent nodes, with the directory and the name that they had.
      A dead machine with a whole disk: mount it on another one, and start the node there with the
      advertised address that it had.
    check: { not: { finding: [SERVER_UNREACHABLE, LOGLET_UNSEALABLE] } }
    ifItFails: Nothing was changed. The logs wait.
    undo: Nothing to undo.
  - do: run
    id: give-up
    phase: recovery
    title: Go on without the lost nodes, with all logs at once
    when: { finding: LOGLET_UNSEALABLE, answer: { back: gone } }
    why: >
      All logs hang on the same nodes, so there is one plan for them. The lost nodes are taken out, each log ends where its
      partition can read no further and goes on in a new segment, and what is new has as many copies as there are nodes left. It
      has ended when every partition answers a call.
    command: rebuild-metastore --without-silent
    needs:
      {
        metaStore: [ok, degraded],
        any: [{ finding: LOGLET_UNSEALABLE }, { writable: false }],
        not: { finding: WRONG_CLUSTER },
      }
    consents:
      lost: >
        The node never comes back with its directory. It is out of every log from now on, and what only it had is given up. This
        cannot be undone.
      accept-loss: >
        Records that only the lost nodes had are given up, also acknowledged ones, and what lies behind such a record. The plan
        says from which one on.
      accept-unproven: >
        Something could not be shown, and the plan says what, and what would supply it.
    verify: { writable: true, not: { finding: LOGLET_UNSEALABLE } }
    ifItFails: >
      Nodes may be declared lost already. No record is deleted by it. Resume it: it goes on where it stopped.
    undo: It cannot be undone. A node that was declared lost stays out of the logs.
  - do: manual
    id: replaced
    phase: recovery
    title: Put nodes in the place of the lost ones
    when: { answer: { back: gone }, finding: SERVER_UNREACHABLE }
    why: >
      The logs can be ended without the lost nodes, so every acknowledged record has a copy elsewhere. They are to be out of the
      logs before the next one is lost, and new nodes are to take their place.
    instruction: |
      Start new nodes: new names, new empty directories, the same cluster-name and metadata settings.
      Then, with the names of the lost ones that `vlog-dr assess` shows:
        vlog-dr repair --replace NAME --apply
    check: { not: { finding: SERVER_UNREACHABLE } }
    ifItFails: Nothing is lost by it. Calls go on with fewer copies.
    undo: It cannot be undone. A node that was disabled stays out of the logs.
  - do: run
    id: verify
    phase: reconstitution
    title: Hold the chains against the log-servers
    why: So that it says what is there and what is not, by segment.
    command: verify
    exits: [0, 3, 4]
    ifItFails: Nothing is changed by it. It names the segments and the nodes that do not agree.
    undo: Nothing to undo, it only reads.
  - do: run
    id: backup
    phase: reconstitution
    title: Back the map up
    when: { finding: BACKUP_BEHIND }
    why: The repository holds the map with the lost nodes in it. The next disaster must find the new one.
    command: backup
    ifItFails: The cluster works. A recovery knows less until a backup is written.
    undo: Nothing to undo, it only adds a backup.
afterwards:
  - Nodes that were declared lost must never start with their old directories. Give their replacements new ones.
  - "Fewer copies are for now: start new nodes, then `vlog-dr repair --apply` makes the old number again."
  - If a loss was accepted, tell the owners of the services which logs it concerns, and from when on.
