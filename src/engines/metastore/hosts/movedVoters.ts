import { scriptText } from '../../../core/commandLine.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import type { Voter } from '../memberList/memberList.ts';

/**
 * A name in ZooKeeper's `server.N` lines may have passed to another host since a backup saw it. If most names lead
 * to the members' hosts, this gives every other voter the address to which its name leads, so that it counts as
 * unknown. `runScript` runs on the host of the server `ownId`, where its own name may lead to loopback.
 */
export async function revealMovedVoters(
  voters: readonly Voter[],
  { hosts, ownId }: { readonly hosts: readonly string[]; readonly ownId: number | undefined },
  runScript: (script: string) => Promise<string>,
): Promise<readonly Voter[]> {
  const others = voters.filter(({ name, address }) => name !== `server.${ownId}` && !hosts.includes(address));
  if (others.length === 0) return voters;
  const names = [...hosts, ...others.map(({ address }) => address)];
  const output = await runScript(
    `for name in ${scriptText(names)}; do getent ahosts "$name" | while read -r ip _; do echo "resolved $name $ip"; done; done 2>/dev/null; :`,
  );
  const resolved = [...output.matchAll(/^resolved (\S+) (\S+)$/gm)];
  const resolve = (name: string): string[] =>
    resolved.flatMap(([, one, ip = '']) => (one === name ? ip : []));
  const known = [...hosts, ...hosts.flatMap(resolve)];
  const strays = others.filter(({ address }) => !resolve(address).some((ip) => known.includes(ip)));
  if (!isMajority(voters.length - strays.length, voters.length)) return voters;
  return voters.map((voter) =>
    strays.includes(voter) ? { ...voter, address: resolve(voter.address)[0] ?? voter.address } : voter,
  );
}
