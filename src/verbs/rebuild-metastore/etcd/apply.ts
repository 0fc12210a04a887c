import { DrError } from '../../../core/errors.ts';
import type { Closable } from '../../../engines/etcd/options.ts';
import {
  type MemberLook,
  type MemberPlace,
  type MetaStoreAdmin,
  type StartedMember,
  startedMemberSchema,
} from '../../../engines/MetaStoreAdmin.ts';
import { actionsIn, type PlanAction } from '../../../plans/plan.ts';
import type { Journal } from '../../../plans/runs/journal.ts';
import type { Reporter } from '../../../system/ports.ts';
import { isolatedSchema, type NewMetaStore } from './schema.ts';

/** Names of steps, the same in the plan, in the journal and on a resume. */
export const STEPS = {
  copy: 'copy survivors',
  reconcile: 'reconcile on loopback',
  open: 'open to clients',
  add: (name: string) => `add ${name}`,
  verify: 'verify members',
} as const;

/** In the order of `makeMetaStore`: until `open`, nothing of what was there has been touched. */
export function stepsThatMake(made: NewMetaStore, filling: readonly PlanAction[]): PlanAction[] {
  const { start, first, additions, survivors } = made;
  const left = survivors.filter(({ engine }) => engine !== undefined).map(({ name }) => name);
  const isNew = start !== 'running';
  const from = start === 'survivor' ? 'Restore the copy into a new directory' : 'Start an empty etcd';
  return [
    ...actionsIn({
      [STEPS.copy]:
        left.length > 0 &&
        `Copy what is left of the old MetaStore (${left.join(', ')}). The originals stay as they are.`,
      [STEPS.reconcile]:
        isNew && `${from} as a new cluster of one, on loopback ports that nobody knows, and in it:`,
    }),
    ...filling,
    ...actionsIn({
      [STEPS.open]:
        isNew &&
        `Stop what is left on ${first?.name}, move its data aside, and start the new cluster at ${first?.clientUrl}.`,
    }),
    ...additions.map(({ name, clientUrl }) => ({
      step: STEPS.add(name),
      says: `Add ${name} (${clientUrl}), without a vote until it holds everything. What is on its place now is stopped, its data moved aside.`,
    })),
  ];
}

interface Making<Registers extends Closable> {
  readonly admin: MetaStoreAdmin<Registers, unknown>;
  readonly made: NewMetaStore;
  readonly journal: Journal;
  readonly reporter: Reporter;
}

interface Made<T> {
  readonly filled: T;
  readonly serving: readonly MemberPlace[];
  readonly clusterId: string;
  /** Data directories that were moved aside: nothing is deleted. */
  readonly moved: readonly StartedMember[];
}

/**
 *   1. reconcile   `fill` writes the registers in a new cluster of one on loopback. Old members and clients cannot reach
 *                  it, so nothing rests on it yet; a failure leaves everything as it was.
 *   2. open        stop the old member, move its data aside, start the new cluster on its address. From here on clients
 *                  have a register.
 *   3. add         the others, one by one, without a vote until each holds everything.
 *
 * Where members serve already, they are filled in place. `fill` journals its own steps: the cluster on loopback outlives a crash.
 */
export async function makeMetaStore<Registers extends Closable, T>(
  making: Making<Registers>,
  fill: (into: Registers) => Promise<T>,
  decode: (stored: unknown) => T,
): Promise<Made<T>> {
  const { admin, made, journal, reporter } = making;
  const moved: StartedMember[] = [];
  const start = async (step: string, run: () => Promise<StartedMember>) =>
    moved.push(await journal.step(step, run, startedMemberSchema.parse));
  let clusterId = made.servingClusterId ?? '';
  let filled: T;
  if (made.start === 'running') {
    const registers = admin.registers(made.serving);
    filled = await fill(registers).finally(() => registers.close());
  } else {
    const cluster = newClusterOf(making);
    const isolated = await journal.step(
      STEPS.reconcile,
      () => admin.isolated(cluster, fill),
      (stored) => {
        const { value, ...rest } = isolatedSchema.parse(stored);
        return { ...rest, value: decode(value) };
      },
    );
    ({ value: filled, clusterId } = isolated);
    await start(STEPS.open, () => admin.open({ ...cluster, clusterId }));
  }
  const serving = made.first === undefined ? [...made.serving] : [made.first];
  for (const member of made.additions) {
    const stage = reporter.stage(STEPS.add(member.name));
    const to = { runId: journal.runId, clusterId, through: [...serving] };
    await start(STEPS.add(member.name), () => admin.add(member, to));
    serving.push(member);
    stage.done('serves');
  }
  return { filled, serving, clusterId, moved };
}

function newClusterOf<Registers extends Closable>({ made, journal }: Making<Registers>) {
  const { first, token, survivors } = made;
  if (first === undefined) throw new Error('a new cluster has a first member');
  const from = survivors.find(({ chosen }) => chosen);
  const { runId } = journal;
  return { runId, token, first, ...(from && { from: { origin: from.origin, name: from.name } }) };
}

/** Throws `E_UNREACHABLE` when one of them does not serve the new cluster. `strangers`: sentences on who else answers. */
export async function membersThatServe(
  admin: Pick<MetaStoreAdmin, 'look'>,
  expected: { readonly serving: readonly MemberPlace[]; readonly clusterId: string },
): Promise<{ readonly members: readonly MemberLook[]; readonly strangers: readonly string[] }> {
  const names = new Set(expected.serving.map(({ name }) => name));
  const looks = await admin.look();
  const members = looks.filter(({ name }) => names.has(name));
  const ill = members.filter((one) => one.state !== 'serves' || one.clusterId !== expected.clusterId);
  if (ill.length > 0)
    throw new DrError('E_UNREACHABLE', {
      message: `${ill.map(({ name, detail }) => `${name}: ${detail ?? 'of another cluster'}`).join('; ')}. The new cluster holds the registers, and these members do not serve them.`,
      hint: 'Look at what they say, and resume the run: nothing is done twice.',
    });
  const others = looks.filter((one) => one.state !== 'silent' && !names.has(one.name));
  return {
    members,
    strangers: others.map(
      ({ name, clientUrl }) =>
        `${name} at ${clientUrl} still answers, and is not of the new cluster: stop it.`,
    ),
  };
}
