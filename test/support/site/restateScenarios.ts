import { rm } from 'node:fs/promises';
import { until } from '../hosts/host.ts';
import { BASE_DIR, type RestateSite } from './restateSite.ts';
import type { Scenario } from './scenario.ts';
import { CONFIG, MEMBERS } from './site.ts';

export const RESTATE_SCENARIOS: Scenario<RestateSite>[] = [
  {
    name: 'restate-metadata-lost',
    metaStore: 'built-in',
    async play(site, operator) {
      await site.admin.run(
        `sed -i '1i processControl: {kind: systemd, automatic: true, sudo: true}' ${CONFIG}`,
      );
      await site.on(['n2', 'n3'], (host) => host.crash());
      await site.on(['n2', 'n3'], async (host) => {
        await rm(host.path(`${BASE_DIR}/${host.name}/replicated-metadata-server`), { recursive: true });
        await host.boot();
        await until(`${host.name} to listen`, () => fetch(`http://${host.address}:5122/health`));
      });
      await operator.recover({
        answers: [
          [/started again with their directories/, /^No/],
          [/with their log-stores/, /^Yes/],
        ],
        // The survivor may seal a log at any moment, which leaves the end of a segment unproven.
        consents: /^(old-metastore-destroyed|accept-unproven .+)$/,
      });
    },
  },
  {
    name: 'restate-etcd-lost',
    async play(site, operator) {
      await site.replaceHosts(...MEMBERS);
      await operator.recover({
        answers: [[/started again with their data/, /^No/]],
        chores: [[/Start etcd on all hosts/, () => site.startMembers(...MEMBERS)]],
        consents: /^old-metastore-destroyed$/,
      });
    },
  },
];
