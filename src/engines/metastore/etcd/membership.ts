import { join } from 'node:path';
import type { MemberConfig } from '../../../config/members.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { DrError, PortError } from '../../../core/errors.ts';
import { isFromLearner } from '../../../log/metastore/etcd/failures.ts';
import type { ListedMember } from '../../../log/metastore/etcd/gateway.ts';
import { makeDirectory } from '../../../system/durableFile.ts';
import { replaceFileAt } from '../../../system/files.ts';
import { readText } from '../../../system/input.ts';
import type { Runtime } from '../../../system/ports.ts';
import { type Wait, waitFor } from '../../hosts/wait.ts';
import type { Joined, Listing, StartedMember } from '../admin.ts';
import type { Run } from '../workDir.ts';
import type { EtcdCalls } from './cluster.ts';
import type { MemberControl, SavedCluster } from './options.ts';

const ASK_AGAIN_MS = 50;
/** After each change, etcd refuses the next one ("unhealthy cluster") until all members have reconnected. */
const CHANGING = { forMs: 60_000 };

/** Starts the members of a new etcd cluster, and adds members to a serving one. */
export class Membership {
  readonly #context: Runtime;
  readonly #calls: EtcdCalls;
  readonly #control: MemberControl;

  constructor(context: Runtime, calls: EtcdCalls, control: MemberControl) {
    this.#context = context;
    this.#calls = calls;
    this.#control = control;
  }

  /** Starts all founders at once, because none of them serves until a majority runs. */
  async found(saved: SavedCluster, run: Run, clusterId: string): Promise<StartedMember[]> {
    const start = async (member: MemberConfig): Promise<StartedMember> => {
      if (await this.#serves(member, clusterId)) return { name: member.name };
      const movedTo = await this.#control.startRestored(member, run, saved);
      return { name: member.name, ...omitUndefined({ movedTo }) };
    };
    // A failure on one host must not leave the others in the middle of their steps.
    const starts = saved.founders.map(start);
    await Promise.allSettled(starts);
    const started = await Promise.all(starts);
    const failed = new AbortController();
    const waits = saved.founders.map((member) => this.#untilServing(member, clusterId, failed.signal));
    try {
      await Promise.all(waits).finally(() => failed.abort());
    } finally {
      await this.#assertNotForced(saved.founders, clusterId);
    }
    return started;
  }

  /** A script that starts etcd hides `force-new-cluster` from an inspection, so only its effect shows. */
  async #assertNotForced(founders: readonly MemberConfig[], clusterId: string): Promise<void> {
    if (founders.length < 2) return;
    for (const member of founders) {
      const { peers, ...status } = await this.#calls.observe(member);
      if (status.clusterId !== clusterId || peers?.length !== 1) continue;
      throw new DrError('E_NODE_CONTROL', {
        message: `${member.name} has dropped the other members, as etcd does if its settings include \`force-new-cluster\`.`,
        hint: `Remove that setting, restart ${member.name}, and run \`vlog-dr force-new-cluster\` again.`,
      });
    }
  }

  async add(member: MemberConfig, run: Run, { clusterId, through: serving }: Joined): Promise<StartedMember> {
    const { name } = member;
    const status = await this.#calls.observe(member);
    const [through] = serving;
    if (through === undefined) throw new Error('no running member is available to add a new member');
    const listed = await this.#find(through, member);
    // An earlier attempt may have added the member. The operator must not be asked again to start it empty.
    // A learner that must check a password does not report its ids.
    const hasJoined =
      listed !== undefined &&
      status.state !== 'silent' &&
      (status.memberId === undefined ? listed.clientURLs.length > 0 : status.memberId === listed.ID);
    if (hasJoined && status.state === 'serves') return { name };
    let movedTo: string | undefined;
    if (!hasJoined) {
      // A member is cleared before it is added, so a listed member's data already belongs to the new cluster.
      const cleared = listed === undefined ? await this.#control.clear?.(member, run) : undefined;
      const memberId = await this.#enrol(through, member, run);
      const joining = { clusterId, memberId, members: [...serving, member] };
      movedTo = (await this.#control.startJoining(member, run, joining)) ?? cleared;
    }
    const patience = this.#control.patience(member);
    await this.#until(`${name} to start`, patience, async () => {
      // A learner refuses logins. The promotion proves that it is ours, because it must have caught up.
      await this.#assertJoined(member, clusterId).catch((error: unknown) => {
        if (!isFromLearner(error)) throw error;
      });
    });
    // etcd refuses the promotion until the learner has caught up with the leader.
    await this.#until(`${name} to catch up`, patience, async () => {
      const now = await this.#find(through, member);
      if (now?.isLearner === true)
        await this.#calls.promote((await this.#findLeader(serving)) ?? through, now.ID);
    });
    await this.#untilServing(member, clusterId);
    return { name, ...omitUndefined({ movedTo }) };
  }

  async remove({ id, peerUrls }: Listing, [through]: readonly MemberConfig[]): Promise<void> {
    if (through === undefined) throw new Error('no running member is available to remove a member');
    await this.#until(`etcd to remove the member at ${peerUrls.join(', ')}`, CHANGING, async () => {
      if ((await this.#calls.list(through)).some(({ ID }) => ID === id))
        await this.#calls.remove(through, id);
    });
  }

  /** A follower forwards a promotion without the user's token, so the leader would refuse it. */
  async #findLeader(serving: readonly MemberConfig[]): Promise<MemberConfig | undefined> {
    for (const member of serving) if (await this.#calls.isLeader(member)) return member;
    return undefined;
  }

  /**
   * Adds the member as a learner, unless this run has already done so, and returns its id.
   *
   * On another host, a member that an earlier run has listed is about to lose whatever data it has. The leader
   * remembers what a member has stored, so the member is removed first and gets a new id.
   */
  async #enrol(through: MemberConfig, member: MemberConfig, run: Run): Promise<string> {
    const record = join(run.dir, `${member.name}.added`);
    const earlier = await this.#find(through, member);
    const ownId = await readText(record).catch(() => undefined);
    if (earlier !== undefined && (earlier.ID === ownId || this.#control.clear !== undefined))
      return earlier.ID;
    let memberId = '';
    await this.#until(`etcd to accept ${member.name} as a learner`, CHANGING, async () => {
      const listed = await this.#find(through, member);
      if (listed !== undefined && listed.ID === earlier?.ID) await this.#calls.remove(through, listed.ID);
      if (listed === undefined || listed.ID === earlier?.ID)
        await this.#calls.addLearner(through, member.peerUrl);
      memberId = (await this.#find(through, member))?.ID ?? '';
      if (memberId === '') throw new Error('it is not listed yet');
    });
    await makeDirectory(run.dir);
    await replaceFileAt(record, memberId);
    return memberId;
  }

  async #find(through: MemberConfig, { peerUrl }: MemberConfig): Promise<ListedMember | undefined> {
    return (await this.#calls.list(through)).find(({ peerURLs }) => peerURLs.includes(peerUrl));
  }

  async #serves(member: MemberConfig, clusterId: string): Promise<boolean> {
    const observed = await this.#calls.observe(member);
    return observed.state === 'serves' && observed.clusterId === clusterId;
  }

  /** Detects an old member that still runs at the address, or has returned to it. */
  async #assertJoined(member: MemberConfig, expected: string): Promise<void> {
    const { clusterId } = await this.#calls.status(member);
    if (clusterId === expected) return;
    throw new Error(
      `the member at this address belongs to another cluster (${clusterId}, expected ${expected})`,
    );
  }

  #untilServing(member: MemberConfig, clusterId: string, signal?: AbortSignal): Promise<void> {
    const patience = { ...this.#control.patience(member), ...omitUndefined({ signal }) };
    return this.#until(`${member.name} to serve at ${member.clientUrl}`, patience, async () => {
      await this.#assertJoined(member, clusterId);
      await this.#calls.countAll(member);
    });
  }

  async #until(
    goal: string,
    patience: Omit<Wait, 'goal' | 'everyMs' | 'attempt'>,
    attempt: () => Promise<void>,
  ): Promise<void> {
    const reason = await waitFor(this.#context, { ...patience, goal, everyMs: ASK_AGAIN_MS, attempt });
    if (reason !== undefined)
      throw new PortError('unavailable', { subject: `Waiting for ${goal}`, message: reason });
  }
}
