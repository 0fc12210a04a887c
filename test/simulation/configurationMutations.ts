import type { Mutation } from './mutation.ts';

/** Rules that judge the past by today's configuration, or that overlook a whole log. Most were once in a release. */
export const CONFIGURATION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'give a lost server the location that the configuration has today',
    profiles: ['edits'],
    edits: [
      {
        code: 'return { get: (serverId) => findLocations(observation).get(serverId) };',
        instead:
          'return new Map(observation.servers.map(({ serverId, location }) => [serverId, { location }]));',
      },
      { code: '&& [...recorded.stores].some((store) => oldStores.has(store));', instead: ';' },
      { code: 'if (!mayMatter) return [];', instead: 'return [];' },
    ],
  },
  {
    name: 'put all servers of unknown location into one zone',
    profiles: ['edits'],
    edits: [{ code: 'isKnown ? recorded.location :', instead: "isKnown ? recorded.location : '' &&" }],
  },
  {
    name: 'trust a recorded location, without saying so',
    profiles: ['relocations'],
    edits: [{ code: '...noUnseenMove(all),', instead: '' }],
  },
  {
    name: "assume only that today's configuration is complete",
    profiles: ['edits'],
    edits: [
      {
        code: 'This cluster never had a server other than',
        instead: 'Your configuration lists every server:',
      },
    ],
  },
  {
    name: 'say nothing of the logs that lost servers could have held',
    profiles: ['edits'],
    edits: [{ code: 'unseen !== undefined && noUnlistedLog(unseen),', instead: '' }],
  },
  {
    name: 'record a log only on its own servers',
    profiles: ['edits'],
    edits: [{ code: 'await recordLog(ctx.logServers, ctx.logId, live.candidates);', instead: '' }],
  },
  {
    name: 'create a log again although a store has recorded it',
    profiles: ['edits'],
    edits: [{ code: 'if (recorder !== undefined && !isLossAccepted)', instead: 'if (false)' }],
  },
  {
    name: 'warn of the earlier disks of every server after a trim',
    profiles: ['long', 'calm'],
    edits: [
      {
        code: 'undated.length === 0 ? original : findOnlyDisks(witnesses, answering);',
        instead: 'original;',
      },
    ],
  },
];
