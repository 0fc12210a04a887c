import type { MemberProcessControl } from '../../../config/config.ts';
import { openMemberDriver } from '../../hosts/open.ts';
import { DrivenHosts } from './drivenHosts.ts';
import type { MemberHosts, MemberHostsOptions } from './memberHosts.ts';
import { PrintedHosts } from './printedHosts.ts';
import type { MemberProduct } from './product.ts';

/** Returns a function that creates the `MemberHosts` of the configured `processControl`. It contacts nothing. */
export async function openMemberHosts<Member extends { readonly name: string }>(
  configured: MemberProcessControl | undefined,
  product: MemberProduct<Member>,
  members: readonly Member[],
  context: Omit<MemberHostsOptions, 'answers'>,
): Promise<(answers: MemberHostsOptions['answers']) => MemberHosts> {
  // The packages name the unit and the user alike.
  const control = configured ?? { kind: 'systemd', unit: product.account };
  if (control.kind !== 'hooks' && control.automatic !== true)
    return () => new PrintedHosts(control, product, members, context.reporter);
  const driver = await openMemberDriver(control, context);
  return (answers) => new DrivenHosts(driver, product, members, { ...context, answers });
}
