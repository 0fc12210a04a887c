import { ABSENCE_MUTATIONS } from './absenceMutations.ts';
import { ADVICE_MUTATIONS } from './adviceMutations.ts';
import { ARCHIVE_MUTATIONS } from './backups/archive/mutations.ts';
import { BACKUP_MUTATIONS } from './backups/mutations.ts';
import { REPLICA_MUTATIONS } from './backups/replicaMutations.ts';
import { SITE_MUTATIONS } from './backups/sites/mutations.ts';
import { CONFIGURATION_MUTATIONS } from './configurationMutations.ts';
import type { Mutation } from './mutation.ts';
import { STRIPED_MUTATIONS } from './stripedMutations.ts';

/** A checker that has never failed proves nothing, so each of these bugs must be detected (`mutants.ts`). */
export const MUTATIONS: readonly Mutation[] = [
  {
    name: 'seal one server too few',
    profiles: ['quorums', 'races', 'network'],
    edits: [
      {
        code: 'if (isSealQuorum(system, reached)) return;',
        instead: 'if (isSealQuorum(system, reached) || reached.size > 0) return;',
      },
      {
        code: 'if (!isSealQuorum(system, answered)) {',
        instead: 'if (answered.size === 0) {',
      },
    ],
  },
  {
    name: 'take the smallest local tail, whatever the policy',
    profiles: ['quorums'],
    edits: [
      {
        code: 'const possible = candidates.find((position) => !possiblyCommitted(position)) ?? loglet.start;',
        instead:
          'const possible = responders.map((answer) => answer.localTail).sort(ascending)[0] ?? loglet.start;',
      },
    ],
  },
  {
    name: 'take the tail of any survivor, without repair',
    profiles: ['quorums', 'tails'],
    edits: [
      {
        code: 'const possible = candidates.find((position) => !possiblyCommitted(position)) ?? loglet.start;',
        instead: 'const possible = responders[0]?.localTail ?? loglet.start;',
      },
      {
        code: 'const whole = await stores.repair(chain.generation, answers.copies, inferred.tail);',
        instead: 'const whole = new Set<ServerId>();',
      },
    ],
  },
  {
    name: 'a seal does not seal',
    profiles: ['calm'],
    edits: [
      {
        code: 'if (!held.sealed) writes.push(putLoglet(sealed));',
        instead: '',
      },
    ],
  },
  {
    name: 'acknowledge when the first store has it',
    profiles: ['quorums', 'calm'],
    edits: [
      {
        code: 'if (containsCommitQuorum(this.#quorums, holders)) committed = tail;',
        instead: 'if (holders.size > 0) committed = tail;',
      },
    ],
  },
  {
    name: 'let a wiped server vote',
    profiles: ['disks', 'quorums'],
    edits: [
      {
        code: 'segment.nodeset.filter((member) => stores.has(member.storeId)).map((member) => member.serverId),',
        instead:
          'segment.nodeset.filter((member) => live.stores.some((one) => one.serverId === member.serverId)).map((member) => member.serverId),',
      },
      {
        code: 'const inferred = inferTail(segment, answers.copies.map(answerOf));',
        instead:
          "const empty = answers.replies.flatMap((reply) => reply.kind === 'no' ? [{ serverId: reply.serverId, localTail: segment.start, knownCommitted: segment.start }] : []);\n  const inferred = inferTail(segment, [...answers.copies.map(answerOf), ...empty]);",
      },
    ],
  },
  {
    name: 'acknowledge out of order',
    profiles: ['network', 'quorums'],
    edits: [
      {
        code: 'const waiter = this.#waiters.shift();',
        instead: 'const waiter = this.#waiters.pop();',
      },
    ],
  },
  {
    name: 'acknowledge a re-send on a sealed copy',
    profiles: ['network', 'oldplane'],
    edits: [
      {
        code: "if (held.sealed) return refuse({ code: 'sealed', localTail: held.localTail });",
        instead:
          "if (held.sealed && command.entries.some((entry) => entry.position >= held.localTail)) return refuse({ code: 'sealed', localTail: held.localTail });",
      },
    ],
  },
  {
    name: 'take entries before the activation',
    profiles: ['slowwriter'],
    edits: [
      {
        code: "if (held.activatedAt === undefined) return refuse({ code: 'notActivated', logletId: command.logletId });",
        instead: '',
      },
      {
        code: "if (held.activatedAt === undefined) return { code: 'notActivated', logletId };",
        instead: '',
      },
      {
        code: '    await activate(ctx, chain);\n  } else if',
        instead: '    ctx.knownActive.add(segment.logletId);\n  } else if',
      },
      {
        code: '    await activate(ctx, chain);\n  };',
        instead: '    ctx.knownActive.add(lastSegment(chain).logletId);\n  };',
      },
    ],
  },
  {
    name: 'serve what is not known to be committed',
    profiles: ['network', 'quorums'],
    edits: [
      {
        code: 'if (request.uncommitted !== true && from >= held.knownCommitted)',
        instead: 'if (request.uncommitted !== true && from >= held.localTail)',
      },
      {
        code: 'const limit = request.uncommitted === true ? heldLimit(held) : servedLimit(held);',
        instead: 'const limit = heldLimit(held);',
      },
    ],
  },
  {
    name: 'serve up to an inferred tail',
    profiles: ['network'],
    edits: [
      {
        code: 'const record = withoutCorrupt({ ...held, localTail: placed.localTail }, placed.healed);',
        instead:
          'const record = withoutCorrupt({ ...held, localTail: placed.localTail, knownCommitted: placed.localTail }, placed.healed);',
      },
    ],
  },
  {
    name: 'call a position committed where one store has it',
    profiles: ['network', 'quorums'],
    edits: [
      {
        code: 'return bound === undefined || bound < loglet.start ? loglet.start : bound;',
        instead: 'return tails[0] === undefined || bound === 0n - 1n ? loglet.start : tails[0];',
      },
    ],
  },
  {
    name: 'call an installed loglet active',
    profiles: ['slowwriter', 'worst'],
    edits: [
      {
        code: 'if (!showsActive(segment, copies)) return false;',
        instead: 'if (copies.length === 0) return false;',
      },
    ],
  },
  {
    name: 'answer the tail that was inferred, not where the winner starts',
    profiles: ['tails'],
    edits: [
      {
        code: 'const { chain } = await reconfigure(ctx, { suspect: logletId });',
        instead: 'const { chain, sealed } = await reconfigure(ctx, { suspect: logletId });',
      },
      {
        code: 'const tail = successorStart(chain, logletId);',
        instead: 'const tail = sealed?.tail ?? successorStart(chain, logletId);',
      },
    ],
  },
  {
    name: 'believe a sequencer whose loglet was sealed',
    profiles: ['tails'],
    edits: [
      {
        code: 'if (answer?.ok !== true || !showsUnsealed(segment, answers.copies)) return undefined;',
        instead: 'if (answer?.ok !== true) return undefined;',
      },
    ],
  },
  {
    name: 'provision on some stores only',
    profiles: ['network'],
    edits: [
      {
        code: 'if (holding.size === descriptor.nodeset.length) return descriptor;',
        instead: 'if (holding.size > 0) return descriptor;',
      },
    ],
  },
  {
    name: 'call an unanswered compare-and-set done',
    profiles: ['races', 'network'],
    edits: [
      {
        code: 'if (!isPortError(error)) throw error; return { error };',
        instead: 'if (!isPortError(error)) throw error; return { current: to };',
      },
    ],
  },
  {
    name: 'collect a loglet that is not installed yet',
    profiles: ['collectors'],
    edits: [
      {
        code: 'if (chain.version < descriptor.chainVersion) return false;',
        instead: 'if (chain.version < descriptor.chainVersion) return true;',
      },
    ],
  },
  {
    name: 'append again what has an unknown outcome',
    profiles: ['network'],
    edits: [
      {
        code: "if (error.failure === 'unavailable' || error.failure === 'denied')",
        instead: "if (error.failure !== 'corrupt')",
      },
    ],
  },
  {
    name: 'trim what is not determined',
    profiles: ['network', 'quorums'],
    edits: [{ code: 'await assertDetermined(ctx, chain, trimPoint);', instead: '' }],
  },
  {
    name: 'continue after another process assigned positions, and overwrite them',
    profiles: ['quorums', 'disks'],
    edits: [
      {
        code: 'if (mine.length === 0 || held.localTail !== held.start) return this.#gone();',
        instead:
          'if (sequencer.serverId === self && mine.length === 0) mine.push(0); if (mine.length === 0) return this.#gone();',
      },
      {
        code: "return same ? undefined : { code: 'conflict', position };",
        instead: "return same ? undefined : { code: 'corrupt', position };",
      },
      {
        code: "if (refusal.code !== 'corrupt' || options.heal !== true) return refusal;",
        instead: "if (refusal.code !== 'corrupt') return refusal;",
      },
    ],
  },
  {
    name: 'forget the generation',
    profiles: ['oldplane'],
    edits: [
      {
        code: "if (order < 0) return { refusal: { code: 'staleGeneration', held: server.generation } };",
        instead: 'if (order < 0) return { server, writes: [] };',
      },
    ],
  },
  {
    name: 'apply without a fence',
    profiles: ['oldplane'],
    edits: [
      {
        code: 'const replies = await askAll(cluster.logServers, wanted, (server) => server.adopt(plan.generation));',
        instead:
          'const replies = await askAll(cluster.logServers, wanted, async (server) => ({ ok: true, value: await server.status() }));',
      },
    ],
  },
  {
    name: 'one number for two recoveries',
    profiles: ['twins'],
    edits: [
      {
        code: 'return a.recoveryId < b.recoveryId ? -1 : 1;',
        instead: 'return 0;',
      },
    ],
  },
  {
    name: 'a new disk forgets the fence',
    profiles: ['newdisk'],
    edits: [
      {
        code: 'this.#disk = this.#format(undefined);',
        instead: 'this.#disk = this.#format(this.#options.generation);',
      },
    ],
  },
  {
    name: 'count a replaced disk as a witness',
    profiles: ['worst'],
    edits: [
      {
        code: "return isAsOld(answer.status.storeId, input) ? undefined : 'store of unknown age';",
        instead: 'return isAsOld(answer.status.storeId, input) ? undefined : undefined;',
      },
      {
        code: "return isRetired(serverId, input) ? undefined : 'new store';",
        instead: 'return undefined;',
      },
    ],
  },
  {
    name: 'call every end proven',
    profiles: ['worst'],
    edits: [
      {
        code: 'return { nonWitnesses, canHost };',
        instead: 'return { nonWitnesses, canHost: canHost && false };',
      },
    ],
  },
  {
    name: 'call a loglet active where one copy is not sealed',
    profiles: ['quorums', 'network'],
    edits: [
      {
        code: 'return containsCommitQuorum(quorumSystem(info.durability, info.nodeset), serversOf(unsealed));',
        instead: 'return unsealed.length > 0;',
      },
    ],
  },
  {
    name: 'drop a candidate without a seal quorum',
    profiles: ['undecided'],
    edits: [
      {
        code: 'return candidate.installed.length === 0 && respondersSeal(candidate);',
        instead: 'return candidate.installed.length === 0;',
      },
    ],
  },
  {
    name: 'ignore lineage as evidence',
    profiles: ['calm'],
    edits: [
      {
        code: 'if (state.descriptor !== previous || disagreements.length > 0) addLineage(draft, state.descriptor);',
        instead: '',
      },
    ],
  },
  {
    name: 'ignore marks of activation',
    profiles: ['worst', 'undecided'],
    edits: [
      {
        code: 'return activatedAt !== undefined || (localTail > descriptor.start && descriptor.restored === undefined);',
        instead: 'return localTail > descriptor.start;',
      },
      {
        code: "if (state.activatedAt !== undefined) info.installed.push({ kind: 'activated', by: copy.serverId });",
        instead: '',
      },
    ],
  },
  {
    name: 'restore the old version number',
    profiles: ['calm'],
    edits: [
      {
        code: 'const version = rebuilt.versionSeen + VERSION_LIFT;',
        instead: 'const version = Math.max(rebuilt.versionSeen, VERSION_LIFT - VERSION_LIFT);',
      },
    ],
  },
  {
    name: 'believe any register that is not empty',
    profiles: ['repository', 'long'],
    edits: [
      {
        code: 'const isRight = !isReleased && registerIsRight(rebuilt, input);',
        instead: 'const isRight = !isReleased && registerOf(observation, logId) !== undefined;',
      },
    ],
  },
  {
    name: 'activate before the required snapshot',
    profiles: ['worst'],
    edits: [
      {
        code: 'await snapshotInstalled(ctx, chain, predecessor.snapshots.repositoryId);',
        instead: '',
      },
    ],
  },
  {
    name: 'trust the repository without occupying the next place in it',
    profiles: ['slowwriter'],
    edits: [
      {
        code: "log.endProof === 'repository fence' && { name: 'fence the repository',",
        instead: "false && { name: 'fence the repository',",
      },
    ],
  },
  {
    name: 'a paused sequencer sends on',
    profiles: ['points'],
    edits: [
      {
        code: 'return this.#pause?.at ?? this.#window.end;',
        instead: 'return this.#window.end;',
      },
    ],
  },
  ...STRIPED_MUTATIONS,
  ...ABSENCE_MUTATIONS,
  ...ADVICE_MUTATIONS,
  ...CONFIGURATION_MUTATIONS,
  ...BACKUP_MUTATIONS,
  ...ARCHIVE_MUTATIONS,
  ...REPLICA_MUTATIONS,
  ...SITE_MUTATIONS,
];
