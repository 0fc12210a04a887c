schemaVersion: 1
id: restate-failover
title: "Restate: production is lost - promote the standby"
symptom: >-
  The production cluster is lost or unreachable, and you have a warm standby. Run this with the standby's configuration.
severity: critical
drivers: [restate]
minutes: { least: 1, most: 15 }
appliesWhen:
  finding: [PRODUCTION_SILENT, PROMOTION_UNFINISHED]
  not: { finding: WRONG_CLUSTER }
now: >-
  The standby receives no new records from production. A promotion makes it the new production within seconds. Work after the
  last proven cut in the archive is lost.
doNot:
  - command: restarting the old nodes after the promotion
    because: both clusters would run the same invocations.
steps:
  - do: decide
    id: production
    phase: activation
    title: Is production really lost?
    why: The archive also stops growing if only the follower or the repository has failed.
    question: What is the state of production?
    options:
      - id: lost
        title: It is down, and will be kept down
        consequence: The standby is promoted. You see the loss before you confirm.
      - id: perhaps
        title: It may still be serving clients
        consequence: Nothing is promoted now.
        stop: >-
          Nothing was changed. Check production, its follower and the repository. If production works, a switchover moves it
          without any loss. See docs/restate/standby.md.
    recommended: perhaps
  - do: run
    id: promote
    phase: recovery
    title: Promote the standby
    why: The standby applies the rest of the archive, receives the deployments, and elects leaders.
    command: standby promote
    needs: { finding: STANDBY }
    consents:
      production-fenced: >-
        Production may still be running. You confirm that it cannot reach its clients, its deployments or Kafka. Otherwise both
        clusters run the same invocations.
      accept-loss: The repository may hold later work than the standby can apply. That work is given up.
    verify: { writable: true, not: { finding: STANDBY } }
    ifItFails: >-
      No data was deleted. Resume the playbook. If production has returned and the standby has no leaders yet,
      `vlog-dr standby abandon` keeps production instead.
    undo: A promotion cannot be undone. To move back, make the old nodes a standby and switch over.
afterwards:
  - Send your clients to the new cluster, and keep the old nodes stopped.
  - Start `vlog-dr backup --follow` with this configuration, and with keys that can write to the repository.
  - Inform callers that their work after the stated moment is lost. Calls with an idempotency key can safely be repeated.
  - If the result lists producers, rewind each to its offset before you start it again.
  - when: { finding: SUBSCRIPTIONS_PAUSED }
    text: >-
      `vlog-dr restore --resume-subscriptions` shows how to rewind the groups of the paused Kafka subscriptions.
      With `--apply`, it then resumes them.
