import { NextCommand } from '../../../core/commandLine.ts';
import { type ConsentFlag, hasConsent } from '../../../core/consent.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import { inflect, listed } from '../../../core/text.ts';
import { listRunningUnread, listUninspected } from './problems.ts';
import type { NewMetaStore, PlannedHost } from './schema.ts';

/**
 * Returns the operator's task if it could save data that the plan would give up. `command` is the command that
 * made the plan, and `given` are its consents.
 */
export function adviseKeepingData(
  made: NewMetaStore,
  given: readonly ConsentFlag[],
  command: NextCommand,
): string | undefined {
  return (
    adviseOnRisks(made, given, command) ??
    adviseCopying(made, given, command) ??
    adviseRestarting(made, given)
  );
}

function adviseOnRisks(
  made: NewMetaStore,
  given: readonly ConsentFlag[],
  command: NextCommand,
): string | undefined {
  const { hostStates = [], unread = [], start } = made;
  const other = unread.find(({ name }) => !hasConsent(given, 'set-aside', name));
  const copy = made.survivors.find(({ chosen, origin }) => chosen && origin !== 'member');
  const confirmCopy = (name: string): string | undefined =>
    copy !== undefined && hasOtherCopies(made)
      ? `if ${copy.name} has the data of ${name}, set the original aside: ` +
        `\`${new NextCommand(command.verb, [...command.args, '--set-aside', name])}\``
      : undefined;
  if (other?.isVoter)
    return `add the members that still exist to the configuration, as described above, and plan again: \`${command}\``;
  if (other !== undefined)
    return (
      confirmCopy(other.name) ?? `pass a readable copy of ${other.name}, as described above, and plan again.`
    );
  const host = hostStates.find(({ name, risk }) => risk && !hasConsent(given, 'set-aside', name));
  if (host === undefined) return undefined;
  const { name, risk, state } = host;
  const running = listRunningUnread(made);
  if (running.includes(name))
    return `stop ${listed(running)}, pass a copy of any data with --data-dir, and plan again: \`${command}\``;
  if (risk === 'unread')
    return (
      confirmCopy(name) ??
      `make the data of ${name} readable, or pass a copy of it with --data-dir, and plan again: \`${command}\``
    );
  if (risk === 'in use' || (start === 'empty' && state === 'own cluster'))
    return `stop ${name}, and plan again: \`${command}\``;
  return `save the keys that other applications have written to ${name}. Only then set its data aside.`;
}

function adviseCopying(
  made: NewMetaStore,
  given: readonly ConsentFlag[],
  { verb, args }: NextCommand,
): string | undefined {
  const names = listUninspected(made);
  if (made.start !== 'empty' || names.length === 0) return undefined;
  const withCopies = new NextCommand(verb, [
    ...args,
    ...names.flatMap((name) => ['--data-dir', `${name}-copy`]),
  ]);
  const condition = adviseRestarting(made, given)
    ? 'if the members cannot serve again with their data, '
    : '';
  return (
    `${condition}stop ${listed(names)}, and copy each data directory that still exists to this machine. ` +
    `Then plan with the copies that you have: \`${withCopies}\``
  );
}

/** A new cluster lacks the writes that only the other members have, so the old one is better if it can serve. */
function adviseRestarting(made: NewMetaStore, given: readonly ConsentFlag[]): string | undefined {
  const { start, members, hostStates = [], replace = [] } = made;
  if (start === 'running' || hasConsent(given, 'old-metastore-destroyed') || hasOtherCopies(made))
    return undefined;
  // An old member must not join members that have started empty, or whose data differs.
  if (members.some(({ state, isDiverged }) => state === 'serves' || isDiverged)) return undefined;
  const voters = members.filter(({ isVoter }) => isVoter !== false);
  const able = voters.filter(
    ({ name }) =>
      !replace.includes(name) && hostStates.some((host) => host.name === name && mayBeIntact(host)),
  );
  if (!isMajority(able.length, voters.length)) return undefined;
  const stopped = able.filter(({ state }) => state === 'silent').map(({ name }) => name);
  const task = isMajority(able.length - stopped.length, voters.length)
    ? able.length === 1
      ? `find out why ${listed(able.map(({ name }) => name))} elects no leader`
      : `make sure that ${listed(able.map(({ name }) => name))} can reach each other`
    : `start ${listed(stopped)} with ${inflect(stopped.length, 'its', 'their')} data`;
  return `${task}, and assess again. Nothing is lost if a majority serves again.`;
}

/** Such copies come from the operator or from an unfinished run, so the old cluster has been given up already. */
function hasOtherCopies({ survivors, members }: NewMetaStore): boolean {
  return survivors.some(
    ({ origin, name }) => origin !== 'member' && members.every(({ dataDir }) => dataDir !== name),
  );
}

function mayBeIntact({ state, otherKeys }: PlannedHost): boolean {
  // Keys are counted only in a copy that could be opened.
  return state === 'old data' ? otherKeys !== undefined : state !== 'empty';
}
