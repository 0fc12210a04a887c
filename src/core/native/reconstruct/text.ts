import { type Durability, describeDurability, type NodesetMember } from '../../durability.ts';
import { anyOfText, momentText, names } from '../../text.ts';
import { replicaGroups } from '../stripes.ts';
import { type Holding, positionsText } from './holdings.ts';

export function nodesetText(nodeset: readonly NodesetMember[], durability?: Durability): string {
  const members = replicaGroups(nodeset)
    .map((group) => group.map((member) => member.serverId).join(','))
    .join(' | ');
  return durability === undefined ? members : `${members} (${describeDurability(durability)})`;
}

/** `segment 3: 90 to 95 acknowledged on s4, s5 (LOGLET, made 2026-12-17T08:39:45Z)` */
export function holdingText(one: Holding): string {
  const made = one.createdAt === undefined ? '' : `, created ${momentText(one.createdAt)}`;
  const isBackup = one.servers.length === 0 && one.from < one.to;
  const where = isBackup ? 'in the repository' : `on ${names(one.servers)}`;
  return `segment ${one.index}: ${positionsText(one)} ${where} (${one.logletId}${made})`;
}

/** The sentence that names the servers whose return would make a loglet sealable, with a leading space. */
export function settleText(sets: readonly (readonly string[])[]): string {
  return sets.length === 0 ? '' : ` To resolve this, bring back any of these: ${anyOfText(sets)}.`;
}
