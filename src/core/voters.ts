import type { MetaStoreHealth } from './codec/chain.ts';
import { shellText } from './commandLine.ts';
import { metaStoreTraits } from './metaStoreKinds.ts';
import { inflect, listed } from './text.ts';

type Member = MetaStoreHealth['members'][number];

/**
 * The members that count towards a majority. The configuration may also name learners, observers and removed
 * members.
 */
export function listVoters(members: readonly Member[]): Member[] {
  return members.filter(({ isMember, isVoter }) => isMember !== false && isVoter !== false);
}

/** The voters that do not serve. A voter that has never started has no name, and no data to return with. */
export function listDownVoters(members: readonly Member[]): Member[] {
  return listVoters(members).filter(
    ({ id, state, obstacle }) => state !== 'ok' && id !== '' && obstacle === undefined,
  );
}

/** The ZooKeeper server that runs without the other configured members, which therefore cannot join it. */
export function findStandalone(members: readonly Member[]): Member | undefined {
  return members.length > 1
    ? members.find(({ clusterId }) => clusterId?.startsWith('standalone-'))
    : undefined;
}

/** Whether the MetaStore would survive more failures if its learners or observers had a vote. */
export function lacksVoters(members: readonly Member[]): boolean {
  const voters = listVoters(members).length;
  const nonVoters = members.filter(({ isVoter }) => isVoter === false).length;
  return toleratedFailures(voters + nonVoters) > toleratedFailures(voters);
}

function toleratedFailures(voters: number): number {
  return Math.max(0, Math.floor((voters - 1) / 2));
}

/**
 * Explains how many members really vote, and how to give the others a vote. Returns `undefined` if all of
 * them vote.
 */
export function describeNonVoters(
  store: Pick<MetaStoreHealth, 'members'> & { kind: string },
): string | undefined {
  const { kind, members } = store;
  const nonVoters = members.filter(({ isVoter }) => isVoter === false);
  if (nonVoters.length === 0) return undefined;
  const voters = listVoters(members);
  const working = voters.filter(({ state }) => state === 'ok');
  const { nonVoter: role, promotionAdvice } = metaStoreTraits(kind);
  const who =
    `${names(nonVoters)} ${inflect(nonVoters.length, `is ${role[0]}`, `are ${role[1]}`)} ` +
    'without a vote.';
  const needed = Math.floor(voters.length / 2) + 1;
  const margin = working.length === needed ? ', so the next failure stops the MetaStore' : '';
  const count = `Only ${names(voters)} ${inflect(voters.length, 'votes', 'vote')}${margin}.`;
  return `${who} ${count} ${promotionAdvice ?? describePromotion(nonVoters, working)}`;
}

function describePromotion(learners: readonly Member[], working: readonly Member[]): string {
  const endpoint = working[0]?.endpoint ?? 'VOTER';
  const commands = learners.map(
    ({ learnerId = 'ID' }) =>
      `\`etcdctl --endpoints ${shellText([endpoint])} member promote ${shellText([learnerId])}\``,
  );
  const down = learners.filter(({ state }) => state !== 'ok');
  const first = down.length === 0 ? 'Run' : `Start ${names(down)}, and then run`;
  return (
    `A learner refuses the requests of clients. ${first} ${listed(commands)}. ` +
    'To keep a spare learner, remove it from the endpoints of every client instead.'
  );
}

function names(members: readonly Member[]): string {
  return listed(members.map(({ id }) => id));
}
