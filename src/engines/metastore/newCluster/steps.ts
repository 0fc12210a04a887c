import { z } from 'zod';
import type { MemberConfig } from '../../../config/members.ts';
import { DrError } from '../../../core/errors.ts';
import { COMPARE_STOPPED } from '../../../core/findings/divergence.ts';
import { metaStoreTraits } from '../../../core/metaStoreKinds.ts';
import { listOf } from '../../../core/text.ts';
import type { Journal } from '../../../runs/journal.ts';
import { StepResult, type Steps, stepResult } from '../../../runs/step.ts';
import type { Reporter } from '../../../system/ports.ts';
import {
  type MemberStatus,
  type MetaStoreAdmin,
  type OpenedCluster,
  openedClusterSchema,
  type StartedMember,
  startedMemberSchema,
} from '../admin.ts';
import type { Closable } from '../etcd/options.ts';
import { listClusters } from './clusters.ts';
import { checkHostsStep, checkMembersStep, describeHostChange, listExpectations } from './hosts.ts';
import type { NewMetaStore } from './schema.ts';

export interface NewClusterRun<Registers extends Closable> {
  readonly admin: MetaStoreAdmin<Registers, unknown>;
  readonly made: NewMetaStore;
  readonly journal: Journal;
  readonly reporter: Reporter;
}

/** Writes the registers. It journals its own steps, because the cluster on loopback survives a crash. */
interface Filling<Context, Registers, T> {
  readonly steps: Steps<never>;
  readonly schema: z.ZodType<T>;
  run(context: Context, into: Registers): Promise<T>;
  listRemovedKeys?(context: Context): readonly string[];
}

export interface NewEtcdResult<T> {
  readonly filled: T;
  readonly serving: readonly MemberConfig[];
  readonly clusterId: string;
  /** Data directories that were moved aside: nothing is deleted. */
  readonly moved: readonly StartedMember[];
}

/**
 * `copy` saves every survivor before any other step runs, so that the later steps can be retried from the
 * copies.
 */
export function copyStep<Context, T>({ survivors }: NewMetaStore, copy: (context: Context) => Promise<T>) {
  const readable = survivors.filter(({ engine }) => engine !== undefined).map(({ name }) => name);
  const describe =
    `Copy the surviving data of the old MetaStore (${readable.join(', ')}). ` +
    'The originals are not changed.';
  const summary = `Copy the surviving data (${readable.join(', ')}). The originals are not changed.`;
  return readable.length > 0 && { name: 'copy survivors', describe, summary, run: copy };
}

/**
 * The registers are written to a new single-member cluster on loopback. Old members and clients cannot reach
 * it, so a failure at that stage changes nothing. The new cluster then replaces an old member, and the other
 * members start with it or are added one at a time. If members are already serving, the registers are written to them
 * directly.
 */
export function newEtcdSteps<Registers extends Closable, Context extends NewClusterRun<Registers>, T>(
  planned: NewMetaStore,
  filling: Filling<Context, Registers, T>,
): { readonly steps: Steps<Context>; result(context: Context): NewEtcdResult<T> } {
  const { engine, start, cofounders = [], additions, removals = [] } = planned;
  const isolatedSchema = z.object({ value: filling.schema, clusterId: z.string(), savedAs: z.string() });
  const isolated = new StepResult(isolatedSchema as z.ZodType<{ value: T; clusterId: string }>);
  const { product, addedState } = metaStoreTraits(engine);
  const opened = stepResult(openedClusterSchema);
  const added = additions.map((member) => ({ member, started: stepResult(startedMemberSchema) }));
  const servingWith = ({ made }: Context, count: number) => [
    ...(made.first ? [made.first, ...cofounders] : made.serving),
    ...additions.slice(0, count),
  ];
  const replacing = summarizeReplacing(planned);
  const hasUnlistedVoters = planned.unread?.some(({ isVoter }) => isVoter) === true;
  const fillInPlace = async (context: Context): Promise<void> => {
    const registers = context.admin.registers(context.made.serving);
    const value = await filling.run(context, registers).finally(() => registers.close());
    isolated.optional = { value, clusterId: context.made.servingClusterId ?? '' };
  };
  return {
    steps: [
      checkHostsStep(planned),
      checkMembersStep(planned),
      start === 'running'
        ? { inner: filling.steps, run: fillInPlace }
        : isolated.from({
            name: 'reconcile on loopback',
            summary: `${start === 'survivor' ? 'Restore the copy as a' : 'Start an empty,'} private ${product} on this machine.`,
            describe: `${start === 'survivor' ? 'Restore the copy into a new directory' : `Start an empty ${product}`} as a new one-member cluster on private loopback ports, and run these steps against it:`,
            inner: filling.steps,
            run: (context) =>
              context.admin.isolated(
                { ...toNewCluster(context), removedKeys: filling.listRemovedKeys?.(context) ?? [] },
                (into) => filling.run(context, into),
              ),
          }),
      start !== 'running' &&
        opened.from({
          name: 'open to clients',
          ...(replacing && { summary: replacing }),
          describe: describeOpening(planned),
          run: (context) =>
            context.admin.open({
              ...toNewCluster(context),
              clusterId: isolated.value.clusterId,
              expected: listExpectations(context.made),
            }),
        }),
      ...removals.map((listing) => ({
        name: `remove member ${listing.id}`,
        describe:
          `Remove the ${listing.isLearner ? 'learner' : 'voter'} ${listOf(listing.name !== '' && listing.name, 'at').join(' ')} ` +
          `${listing.peerUrls.join(', ')} from etcd's member list.`,
        run: async ({ admin, made }: Context) => await admin.remove?.(listing, made.serving),
      })),
      ...added.map(({ member, started }, index) =>
        started.from<Context>({
          name: `add ${member.name}`,
          ...(replacing && { summary: replacing }),
          describe: describeAdding(planned, member),
          run: async (context) => {
            const stage = context.reporter.stage(`add ${member.name}`);
            const to = {
              runId: context.journal.runId,
              clusterId: isolated.value.clusterId,
              through: servingWith(context, index),
              mayLackQuorum: hasUnlistedVoters && index < additions.length - 1,
              expected: listExpectations(context.made),
            };
            const result = await context.admin.add(member, to);
            stage.done(addedState);
            return result;
          },
        }),
      ),
    ],
    result: (context) => ({
      filled: isolated.value.value,
      clusterId: isolated.value.clusterId,
      serving: servingWith(context, additions.length),
      moved: [...listOpened(opened.optional), ...added.flatMap(({ started }) => started.optional ?? [])],
    }),
  };
}

/**
 * One line for all members. Changes to other hosts are always listed in full, because the operator must check
 * their services and directories.
 */
function summarizeReplacing(made: NewMetaStore): string | undefined {
  const { engine, start, first, cofounders = [], additions } = made;
  const founders = start === 'running' ? [] : listOf(first, ...cofounders);
  const members = [...founders, ...additions].map(({ name }) => name);
  if (members.some((name) => describeHostChange(made, name) !== undefined)) return undefined;
  const { product, noun } = metaStoreTraits(engine);
  const action = start === 'running' ? `join the serving ${noun}` : `start the new ${noun}`;
  return `On ${members.join(', ')}: stop any old ${product}, move its data aside, and ${action}.`;
}

function describeOpening(made: NewMetaStore): string {
  const { engine, first, cofounders = [] } = made;
  const founders = listOf(first, ...cofounders);
  const changes = founders.flatMap(({ name }) => describeHostChange(made, name) ?? []);
  if (changes.length > 0)
    return [`Start the new cluster on ${founders.map(({ name }) => name).join(', ')}.`, ...changes].join(' ');
  return (
    `Stop any old ${metaStoreTraits(engine).product} on ${first?.name}, move its data aside, ` +
    `and start the new cluster at ${first?.clientUrl}.`
  );
}

function describeAdding(made: NewMetaStore, { name, clientUrl }: MemberConfig): string {
  const { describeAddition, hasFixedSize } = metaStoreTraits(made.engine);
  const { state, isListed } = made.hostStates?.find((host) => host.name === name) ?? {};
  if (state === 'learner' && isListed) return `Give the learner ${name} a vote once it has caught up.`;
  const change = describeHostChange(made, name);
  if (change === undefined) return describeAddition(`${name} (${clientUrl})`);
  return hasFixedSize ? change : `Add ${name} as a non-voting member until it has caught up. ${change}`;
}

function listOpened(opened: OpenedCluster | undefined): StartedMember[] {
  if (opened === undefined) return [];
  const { cofounders = [], ...first } = opened;
  return [first, ...cofounders];
}

export const VERIFY_MEMBERS = {
  name: 'verify members',
  summary: false as const,
  describe: 'Query every member, and check that the registers can be written.',
};

function toNewCluster<Registers extends Closable>({ made, journal }: NewClusterRun<Registers>) {
  const { first, cofounders = [], token, survivors } = made;
  if (first === undefined) throw new Error('a new cluster must have a first member');
  const from = survivors.find(({ chosen }) => chosen);
  const { runId } = journal;
  return { runId, token, first, cofounders, ...(from && { from: { origin: from.origin, name: from.name } }) };
}

/**
 * Throws `E_UNREACHABLE` if an expected member is not serving the new cluster. `strangers` has a warning for
 * each other member that still responds.
 */
export async function membersThatServe(
  admin: Pick<MetaStoreAdmin, 'observe'>,
  expected: { readonly serving: readonly MemberConfig[]; readonly clusterId: string },
): Promise<{ readonly members: readonly MemberStatus[]; readonly strangers: readonly string[] }> {
  const names = new Set(expected.serving.map(({ name }) => name));
  const observed = await admin.observe();
  const members = observed.filter(({ name }) => names.has(name));
  const cluster = listClusters(members).find(([one]) => one?.clusterId === expected.clusterId) ?? [];
  const ill = members.filter((one) => !cluster.includes(one));
  if (ill.length > 0)
    throw new DrError('E_UNREACHABLE', {
      message: `${ill.map(({ name, state, detail }) => `${name}: ${state === 'serves' ? 'it belongs to another cluster' : detail}`).join('; ')}. The new cluster holds the registers, but these members do not serve them.`,
      hint: ill.some(({ differsFrom }) => differsFrom !== undefined)
        ? `A new member replays etcd's log, so the others may be the ones that have missed writes. To find out, ${COMPARE_STOPPED}`
        : 'Start these members if they are stopped, or check their logs. Then resume the run. Completed steps are not repeated.',
    });
  const others = observed.filter((one) => one.state !== 'silent' && !names.has(one.name));
  return {
    members,
    strangers: others.map(
      ({ name, clientUrl }) =>
        `${name} at ${clientUrl} is still running, but is not part of the new cluster: stop it.`,
    ),
  };
}
