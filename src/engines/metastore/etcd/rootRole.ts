import { z } from 'zod';
import type { EtcdConfig } from '../../../config/config.ts';
import { translated } from '../../../log/metastore/etcd/failures.ts';
import { EtcdGateway } from '../../../log/metastore/etcd/gateway.ts';
import { etcdOptions } from '../../common/credentials.ts';

/** Every user may read its own roles. */
const USER = {
  path: '/v3/auth/user/get',
  request: z.strictObject({ name: z.string() }),
  reply: z.object({ roles: z.array(z.string()).default([]) }),
};

/** etcd gives snapshots, and accepts changes of its members, only to a user with this role. */
export async function hasRootRole(
  etcd: Omit<EtcdConfig, 'prefix'>,
  name: string,
  requestTimeoutMs: number,
): Promise<boolean> {
  const gateway = new EtcdGateway(etcdOptions({ ...etcd, prefix: '' }, { requestTimeoutMs }));
  const { roles } = await translated('user get', () => gateway.read(USER, { name })).finally(() =>
    gateway.close(),
  );
  return roles.includes('root');
}
