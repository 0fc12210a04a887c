schemaVersion: 1
id: restate-bad-release
title: "Restate: a bad release damaged some objects - put their state back"
symptom: >-
  The cluster works, but a bad release or a mistaken command has changed or cleared the state of some virtual objects or
  workflows.
severity: planned
drivers: [restate]
minutes: { least: 5, most: 60 }
appliesWhen: { backup: some, metaStore: [ok, degraded], writable: true, not: { finding: WRONG_CLUSTER } }
now: >-
  The repository holds the state of every object before the damage. That state can be put back into the running cluster, one
  object at a time. Promises, timers, journals and the effects on other objects are not restored.
doNot:
  - command: restoring the whole cluster
    because: that would also discard the work of every other object since that moment.
  - command: pruning the backups
    because: the moment before the damage must stay in the repository until the repair is finished.
steps:
  - do: decide
    id: release
    phase: activation
    title: Has the damage stopped?
    why: >-
      A bad release that still runs would damage the restored objects again. Invocations that have started stay pinned to its
      deployment, even after a newer one is registered.
    question: Can the bad release still run?
    options:
      - id: stopped
        title: No, it was replaced and has no unfinished invocations
        consequence: The damaged objects are restored next.
      - id: running
        title: Yes, or it is not known yet
        consequence: Nothing is restored now.
        stop: >-
          Nothing was changed. Register a good release, and wait for the invocations that are pinned to the bad one, or kill
          them. Then run this playbook again.
    recommended: running
  - do: ask
    id: service
    phase: activation
    title: Name the service
    why: One run restores the objects of one service.
    question: Which virtual object or workflow was damaged?
    of: text
  - do: ask
    id: moment
    phase: activation
    title: Choose a moment before the damage
    why: >-
      If you name a handler or a deployment next, a time just before the bad release will do: each object returns to its
      state before its own damage. For a list of keys, choose the latest moment before the damage. `history show` lists the
      calls of a damaged object with their times. See docs/restate/repair-objects.md.
    question: Which moment (a restore point, 2026-03-01T14:05:00Z, or 10 minutes ago)?
    of: moment
  - do: decide
    id: cause
    phase: activation
    title: Identify the damaged objects
    why: Other objects have also changed since that moment, and must keep their changes.
    question: How can the damaged objects be recognized?
    options:
      - id: handler
        title: One handler wrote to them
        consequence: Every change by that handler since the moment is undone.
      - id: deployment
        title: One deployment wrote to them
        consequence: Every change by that deployment is undone, including those of its correct handlers.
      - id: keys
        title: A file lists their keys
        consequence: The first change of each of these objects since the moment is undone.
    recommended: handler
  - do: ask
    id: handler
    phase: activation
    title: Name the handler
    when: { answer: { cause: handler } }
    why: "`history show` names the handler of each change."
    question: Which handler did the damage?
    of: text
  - do: ask
    id: deployment
    phase: activation
    title: Name the deployment
    when: { answer: { cause: deployment } }
    why: "`history show` names the deployment on which each call started."
    question: What is the id of the bad deployment?
    of: text
  - do: ask
    id: keys
    phase: activation
    title: Name the file with the keys
    when: { answer: { cause: keys } }
    why: The file has one key on each line, or is the JSON result of `history diff` or `history query`.
    question: Which file lists the keys?
    of: path
  - do: run
    id: restore-by-handler
    phase: recovery
    title: Restore the objects that the handler wrote to
    when: { answer: { cause: handler } }
    why: >-
      The moment is loaded into a temporary node, and compared with the running cluster. Objects that have other changes
      than the damage are skipped, and so are those that a call changes during the repair.
    command: restore --to ${moment} --service ${service} --handler ${handler} --skip-changed
    needs: { writable: true, not: { finding: WRONG_CLUSTER } }
    ifItFails: Some objects may be restored already, and no others were changed. Resume the playbook.
    undo: The output names the command that puts the replaced values back.
  - do: run
    id: restore-by-deployment
    phase: recovery
    title: Restore the objects that the deployment wrote to
    when: { answer: { cause: deployment } }
    why: >-
      The moment is loaded into a temporary node, and compared with the running cluster. Objects that have other changes
      than the damage are skipped, and so are those that a call changes during the repair.
    command: restore --to ${moment} --service ${service} --deployment ${deployment} --skip-changed
    needs: { writable: true, not: { finding: WRONG_CLUSTER } }
    ifItFails: Some objects may be restored already, and no others were changed. Resume the playbook.
    undo: The output names the command that puts the replaced values back.
  - do: run
    id: restore-by-keys
    phase: recovery
    title: Restore the listed objects
    when: { answer: { cause: keys } }
    why: >-
      The moment is loaded into a temporary node, and compared with the running cluster. Objects that have other changes
      than the damage are skipped, and so are those that a call changes during the repair.
    command: restore --to ${moment} --service ${service} --keys-from ${keys} --skip-changed
    needs: { writable: true, not: { finding: WRONG_CLUSTER } }
    ifItFails: Some objects may be restored already, and no others were changed. Resume the playbook.
    undo: The output names the command that puts the replaced values back.
afterwards:
  - >-
    Review each skipped object with `history show`. Repair it through your application, or restore it with `--key` and
    `--accept-overwrite` if its other changes may be lost.
  - Correct the effects that the damaging calls had on other objects and on other systems.
  - Delete `state.jsonl` in the directory of the run once you no longer need to undo it. It contains the values of the objects.
