import { serverId, storeId } from '../../../src/core/ids.ts';
import { type Disk, has, type State, ZONES } from './model.ts';

/** One edit of the configuration. It returns `undefined` if it does not apply to that server. */
type ServerEdit = (state: State, at: number, disk: Disk) => [event: string, state: State] | undefined;

const addOrRemove: ServerEdit = (state, at, disk) => [
  `${disk.serverId} is ${has(state.absent, at) ? 'added to' : 'removed from'} the configuration.`,
  { ...state, absent: state.absent ^ (1 << at) },
];

const relocate: ServerEdit = (state, at, disk) => {
  if (has(state.absent, at)) return undefined;
  const location = ZONES[disk.location === ZONES[0] ? 1 : 0];
  const disks = state.disks.with(at, { ...disk, location });
  return [`${disk.serverId} moves to ${location}.`, { ...state, disks }];
};

/** A store keeps its server id for life, so a renamed server starts with a new disk. */
const rename: ServerEdit = (state, at, { serverId: before, location }) => {
  if (has(state.absent, at)) return undefined;
  const id = serverId(`${before}r`);
  const disks = state.disks.with(at, { serverId: id, storeId: storeId(`${id}-disk`), location, loglets: [] });
  return [`${before} is renamed to ${id}.`, { ...state, disks }];
};

export const SERVER_EDITS: readonly ServerEdit[] = [addOrRemove, relocate, rename];
