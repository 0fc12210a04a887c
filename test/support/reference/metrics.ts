import { logId } from '../../../src/core/ids.ts';
import { Alarms } from '../../../src/engines/common/follow/alarms.ts';
import type { FollowStatus } from '../../../src/engines/common/follow/follower.ts';
import { listCertificateMetrics, listMetrics } from '../../../src/engines/common/follow/metrics.ts';
import { newLogStatus } from '../../../src/engines/common/follow/status.ts';
import type { FollowerStatus } from '../../../src/engines/restate/standby/follower.ts';
import { listStandbyMetrics } from '../../../src/engines/restate/standby/metrics.ts';
import type { Metric } from '../../../src/system/ports.ts';
import { HttpCluster } from '../logserver/httpCluster.ts';
import { code, list, page } from './markdown.ts';

const INTRODUCTION = `The follower (\`backup --follow\`) and the replicator (\`standby follow\`) serve \`/metrics\` and \`/health\` on \`--metrics-port\`. They listen on
loopback unless you set \`--metrics-host\`. \`/health\` returns 200 while \`backed_up\` or \`standby_ready\` is 1, and 503 otherwise.

Every name starts with \`vlog_dr_\`. Names that end in \`_total\` are counters since the process started, and the others are gauges. A value that is
not known yet is absent. There are alert rules for [the follower](../../deploy/backup-alerts.yaml) and
[the standby](../../deploy/standby-alerts.yaml), and a [Grafana dashboard](../../deploy/grafana.json).`;

/** Remarks that follow a metric's own help text. */
const REMARKS: Readonly<Record<string, string>> = {
  backed_up:
    'It is 0 while an object of the newest backup is lost, or while scheduled restore points or test restores fail.',
  alarms: 'See [Alarms](alarms.md).',
  rebuild_proven:
    'This and the previous metric come from the assessment that runs every `--assess-every` seconds.',
  archive_history: 'The manual calls it a [span](../restate/backups.md#the-archive).',
  restore_expected_seconds: 'It is exported even without an objective.',
  standby_archive_age_seconds:
    'This metric and the lag are wrong if the clocks of production and the replicator differ.',
  standby_unapplied_records: 'A promotion waits for them.',
};

// In these statuses every optional value is known, so that every metric has a sample.
const FOLLOWER = {
  logs: [],
  alarms: [],
  metaStore: 'ok',
  isBackedUp: true,
  checks: { checkedAt: 0, checks: 0, everyMs: 0, readSince: 0, problems: 0, problemsTotal: 0 },
  testRestore: { everyMs: 0, since: 0, last: { ok: true, durationMs: 0 } },
};
const LOG = { registerVersion: 1, held: { version: 1, takenAt: 0 }, margin: 1, verdict: 'proven' };
const NATIVE = {
  ...FOLLOWER,
  metaStoreRoom: 'enough',
  records: { momentAt: 0 },
  logs: [{ ...newLogStatus(logId('1')), ...LOG }],
};
const RESTATE = {
  ...FOLLOWER,
  registers: { versions: new Map([['nodes_config', 1]]), snapshots: 0, failures: 0, savedAt: 0 },
  records: { history: { number: 1 }, baseAt: 0 },
  restore: { expectedMs: 0, objectiveMs: 0, measured: [] },
};
const REPLICATOR = {
  storedUntil: 0,
  archivedUntil: 0,
  observation: { state: { phase: 'seeding' }, partitions: [] },
  alarms: new Alarms(() => {}),
};

export async function metricsPage(): Promise<string> {
  const native = describeMetrics(listMetrics(NATIVE as unknown as FollowStatus, 0));
  const restate = describeMetrics(listMetrics(RESTATE as unknown as FollowStatus, 0));
  const text = page('Metrics', 'the exporters in src/ and test/support/reference/metrics.ts', [
    INTRODUCTION,
    '## Every follower',
    'The metrics of the archive and the clock need `--data`.',
    list(native.filter((line) => restate.includes(line))),
    '## The follower of a native cluster',
    'In these metrics, *snapshot* means chain snapshot.',
    list(native.filter((line) => !restate.includes(line))),
    '## The follower of a Restate cluster',
    "Restate's registers are backed up together, so *snapshot* means register set here. " +
      'The metrics of the archive and the restore time need `--data`.',
    list(restate.filter((line) => !native.includes(line))),
    '## The standby',
    list(describeMetrics(listStandbyMetrics(REPLICATOR as unknown as FollowerStatus, 0))),
    '## The follower and the standby',
    list(describeMetrics(listCertificateMetrics([{ source: 'ca.pem', from: 0, until: 1 }], 0))),
    '## The LogServer',
    'A LogServer serves `/metrics` on its own port. The role `monitor` may read it.',
    list(describeMetrics(await scrapeLogServer())),
  ]);
  const unused = Object.keys(REMARKS).filter((name) => !text.includes(REMARKS[name] ?? ''));
  if (unused.length > 0) throw new Error(`No exporter has the metrics ${unused.join(', ')}.`);
  return text;
}

function describeMetrics(metrics: readonly Metric[]): string[] {
  return metrics.flatMap(({ name, help, type, samples: [sample] }) => {
    if (sample === undefined) return [];
    if ((type === 'counter') !== name.endsWith('_total'))
      throw new Error(`The name of a metric must end in _total exactly if it is a counter: ${name}`);
    const short = name.replace(/^vlog_dr_/, '');
    const labels = Object.keys(sample.labels).join(',');
    return `${code(labels ? `${short}{${labels}}` : short)}: ${help} ${REMARKS[short] ?? ''}`.trimEnd();
  });
}

async function scrapeLogServer(): Promise<Metric[]> {
  const cluster = await HttpCluster.create();
  try {
    // The admission gives the counter of requests a sample, which shows its labels.
    await cluster.startAdmitted('s1');
    const [server] = cluster.running.values();
    const text = await (await fetch(`${server?.url}/metrics`)).text();
    const families = text.matchAll(/^# HELP (\w+) (.*)\n# TYPE \1 (\w+)\n\1(\S*)/gm);
    return [...families].map(([, name = '', help = '', type, labels = '']) => ({
      name,
      help,
      type: type as Metric['type'],
      samples: [
        {
          labels: Object.fromEntries([...labels.matchAll(/(\w+)="(.*?)"/g)].map((m) => m.slice(1))),
          value: 0,
        },
      ],
    }));
  } finally {
    await cluster.close();
  }
}
