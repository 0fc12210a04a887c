import { randomBytes } from 'node:crypto';
import { z } from 'zod';
import { PortError } from '../../../../core/errors.ts';
import { EtcdError, isLoginDisabled, translated } from '../../../../log/metastore/etcd/failures.ts';
import { encodeText, STATUS } from '../../../../log/metastore/etcd/gateway.ts';
import { throwIfUnparsed } from '../../../../log/metastore/etcd/unparsedReply.ts';
import { TaskPool } from '../../../../system/concurrency.ts';
import { rest } from '../../../../system/retry.ts';
import type { EtcdAdminOptions, Gateway } from '../options.ts';

const SUBJECT = 'on a copy';
const ALARM = '/v3/maintenance/alarm';
const RENEWALS_AT_ONCE = 16;
/** etcd's shortest lease lasts two seconds. */
const RENEWAL_TICK_MS = 250;

const anyObject = z.looseObject({});
const alarmsReply = z.object({
  alarms: z.array(z.object({ memberID: z.string().default('0'), alarm: z.string() })).default([]),
});
const countReply = z.object({ count: z.coerce.number().default(0) });
const usersReply = z.object({ users: z.array(z.string()).default([]) });
const rolesReply = z.object({ roles: z.array(z.string()).default([]) });
const leasesReply = z.object({ leases: z.array(z.object({ ID: z.string() })).default([]) });
const renewalReply = z.object({ result: z.object({ TTL: z.coerce.number().default(Infinity) }) });

/** A client for the maintenance of a private etcd. It must never be pointed at a member. */
export class PrivateEtcd {
  readonly clientUrl: string;
  readonly #options: EtcdAdminOptions;
  readonly #gateway: Gateway;
  /** True if a user is configured, but this etcd has authentication disabled. */
  #lacksLogin = false;

  constructor(options: EtcdAdminOptions, clientUrl: string, timeoutMs: number) {
    this.clientUrl = clientUrl;
    this.#options = options;
    this.#gateway = options.openGateway(clientUrl, timeoutMs);
  }

  /**
   * Returns whether the server has applied its whole log. Listing the alarms passes through that log, and
   * unlike a read it also works during a CORRUPT alarm.
   */
  async connect(): Promise<boolean> {
    try {
      await this.#call(ALARM, { action: 'GET' });
      return true;
    } catch (error) {
      throwIfUnparsed(error);
      const cause = error instanceof PortError ? error.cause : undefined;
      if (!(cause instanceof EtcdError) || cause.reason !== 'denied') return false;
      if (!isLoginDisabled(cause))
        throw new PortError('denied', {
          subject: `etcd ${SUBJECT}`,
          message: cause.message,
          hint: 'Configure a user with the role `root`, and the password that it had when this data was written.',
          cause,
        });
      this.#lacksLogin = true;
      return false;
    }
  }

  /**
   * Renews all leases while `use` runs. Their owners cannot reach this etcd, which would otherwise delete their
   * keys. A renewal that fails is retried, and the final comparison reports any key that expired nevertheless.
   */
  async keepingLeases<T>(use: () => Promise<T>): Promise<T> {
    const { leases } = await this.#ask('/v3/lease/leases', {}, leasesReply);
    const finished = new AbortController();
    const renewing = this.#renew(leases, finished.signal);
    try {
      return await use();
    } finally {
      finished.abort();
      await renewing;
    }
  }

  async #renew(leases: readonly { ID: string }[], signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const schedule = leases.map(({ ID }) => ({ ID, dueAt: 0 }));
    while (!signal.aborted) {
      const due = schedule.filter(({ dueAt }) => dueAt <= clock.now());
      await TaskPool.each(due, RENEWALS_AT_ONCE, async (lease) => {
        if (signal.aborted) return;
        const reply = await this.#ask('/v3/lease/keepalive', { ID: lease.ID }, renewalReply).catch(() => {});
        if (reply) lease.dueAt = clock.now() + (reply.result.TTL * 1_000) / 4;
      });
      await rest(clock, RENEWAL_TICK_MS, signal);
    }
  }

  /**
   * Makes the etcd usable with the site's configuration, and returns the alarms that it had. A snapshot carries
   * the alarms of the old members, which would block the new cluster too.
   */
  async unblock(): Promise<string[]> {
    const { alarms } = await this.#ask(ALARM, { action: 'GET' }, alarmsReply);
    for (const alarm of alarms) await this.#call(ALARM, { action: 'DEACTIVATE', ...alarm });
    const { user } = this.#options;
    if (this.#lacksLogin && user !== undefined) await this.#enableLogin(user);
    return alarms.map(({ alarm }) => alarm);
  }

  /** etcd requires a user named root. If it is missing, it gets a random password that is not stored. */
  async #enableLogin(user: { readonly name: string; readonly password: string }): Promise<void> {
    const { users } = await this.#ask('/v3/auth/user/list', {}, usersReply);
    const { roles } = await this.#ask('/v3/auth/role/list', {}, rolesReply);
    await this.#call(`/v3/auth/user/${users.includes(user.name) ? 'changepw' : 'add'}`, user);
    if (user.name !== 'root' && !users.includes('root'))
      await this.#call('/v3/auth/user/add', { name: 'root', password: randomBytes(24).toString('hex') });
    if (!roles.includes('root')) await this.#call('/v3/auth/role/add', { name: 'root' });
    for (const name of new Set(['root', user.name]))
      await this.#call('/v3/auth/user/grant', { user: name, role: 'root' });
    await this.#call('/v3/auth/enable', {});
    this.#lacksLogin = false;
  }

  /** Discards all history, and returns the current revision. */
  async compact(): Promise<bigint> {
    // etcd refuses to compact a revision twice, so a temporary key creates a new one.
    const key = encodeText(`/vlog-dr-recovery/${randomBytes(16).toString('hex')}`);
    await this.#call('/v3/kv/put', { key });
    await this.#call('/v3/kv/deleterange', { key });
    const { revision } = await this.status();
    await this.#call('/v3/kv/compaction', { revision: String(revision), physical: true });
    return revision;
  }

  async defragment(): Promise<void> {
    await this.#call('/v3/maintenance/defragment', {});
  }

  async status(): Promise<{ clusterId: string; revision: bigint }> {
    const { header } = await this.#ask(STATUS.path, {}, STATUS.reply.pick({ header: true }));
    return { clusterId: header.cluster_id, revision: header.revision };
  }

  /** Counts the keys below `prefix`, or all keys. */
  async count(prefix?: string): Promise<number> {
    const key = encodeText(prefix === undefined ? '\0' : `${prefix}/`);
    const end = encodeText(prefix === undefined ? '\0' : `${prefix}0`);
    return (await this.#ask('/v3/kv/range', { key, range_end: end, count_only: true }, countReply)).count;
  }

  async close(): Promise<void> {
    await this.#gateway.close();
  }

  async #call(path: string, request: Record<string, unknown>): Promise<void> {
    await this.#ask(path, request, anyObject);
  }

  #ask<Reply>(path: string, request: Record<string, unknown>, reply: z.ZodType<Reply>): Promise<Reply> {
    const call = { path, request: anyObject, reply };
    return translated(SUBJECT, () =>
      this.#gateway.ask(this.clientUrl, call, request, { isAnonymous: this.#lacksLogin }),
    );
  }
}
