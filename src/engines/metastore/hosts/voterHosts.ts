import { scriptText } from '../../../core/commandLine.ts';
import { isMajority } from '../../../core/placement/tolerance.ts';
import type { Voter } from '../memberList/memberList.ts';

/** Decides whether ZooKeeper's `server.N` lines lead to the members' hosts. Names are resolved on the host that uses them. */

/** The operator's confirmation that no other host lists further voters. The operator's script sets `$compared` for it. */
export const VOTERS_COMPARED = '--voters-compared';

export interface ExpectedVoters {
  /** The hosts in the members' client addresses, and those of the other known voters. */
  readonly addresses: readonly string[];
  /** The members' `host` settings. Nothing shows that these are the same machines as their addresses. */
  readonly aliases: readonly string[];
  readonly members: number;
  readonly others: number;
}

/** The rest of the message for a host that lists too few voters. The members that it lacks could never join. */
export function describeSurplus(members: number): string {
  return (
    `but the configuration has ${members} members. Give every host a server.N line for each member, ` +
    'or remove the former members from metaStore.url and metaStore.members. With dynamic reconfiguration, copy the ' +
    'newest dynamicConfigFile to every host under the same name, and set that in zoo.cfg, because the name holds its version'
  );
}

/**
 * Returns the check for a host that vlog-dr cannot inspect. Another voter would join the new ensemble, and drop data that
 * only it has. It may have replaced a known one, and even taken over its id, so each line must name a known host, or
 * resolve to the address of one.
 *
 * With `reconfigEnabled`, a host that has missed a change adopts the newer list from such a voter as soon as it starts.
 * The two may then form a majority, so the script of the next host would refuse too late.
 */
export function checkVoters(
  { addresses, aliases, members, others }: ExpectedVoters,
  ownId: number | undefined,
): string[] {
  return [
    'dynamic=; [ ! -r "$config" ] || dynamic=$(setting dynamicConfigFile)',
    '[ -z "$dynamic" ] || [ ! -e "$dynamic" ] || [ -r "$dynamic" ] || fail "cannot read $dynamic"',
    'voters() { cat "$config" "$dynamic" 2>/dev/null | tr -d " \\r" | grep "^server[.]" | grep -v :observer || :; }',
    'names() { for name; do echo "$name"; getent ahosts "$name" 2>/dev/null | cut -d" " -f1; done; }',
    `hosts() { names "$(echo "$1" | sed -E 's/^[^=]*=\\[?//; s/]?:[0-9]+:[0-9]+([:;|].*)?$//')" | sort -u; }`,
    // Debian resolves a host's own name to 127.0.1.1.
    `own=${ownId ?? '$(cat "$data/myid" 2>/dev/null | tr -dc 0-9)'}`,
    'is_own() { case $1 in server.$own=*) hosts "$1" | grep -q "^127[.]";; *) false;; esac; }',
    'except() { known=$(echo 0.0.0.0; echo ::; names "$@"); ' +
      'voters | while read -r line; do is_own "$line" || hosts "$line" | grep -qxF "$known" || echo "$line" "($(echo $(hosts "$line")))"; done; }',
    `unknown=$(except ${scriptText([...addresses, ...aliases])})`,
    'count=$(voters | wc -l)',
    `[ $count -le ${members + others} ] || unknown=\${unknown:-$(voters)}`,
    '[ -z "$unknown" ] || fail "$config lists servers that vlog-dr does not know, and that may have the newest data:" $unknown. ' +
      '"If a server was added or has moved, put its current address into metaStore.url and metaStore.members, and plan again." ' +
      '"Only if such a name belongs to the very machine of a configured member, set it as the host of that member." ' +
      '"If the servers are permanently lost, correct the server.N lines on every host instead, and run this script again."',
    `[ $count = 0 ] || [ $count -ge ${members} ] || fail "this host lists $count voters, ${describeSurplus(members)}"`,
    `aliased=$(except ${scriptText(addresses)})`,
    // One flag answers both doubts, so the operator must see both.
    'doubts=; doubt() { [ -n "$compared" ] || { echo "$*" >&2; doubts=yes; }; }',
    '[ -z "$aliased" ] || doubt "These servers match a member only by its host, and do not lead to its address:" $aliased. ' +
      '"If one is another machine, that voter has moved, and would drop data that only it has. In that case, correct its address, and plan again."',
    '{ [ -z "$dynamic" ] && ! grep -qsi "^ *reconfigEnabled *= *true" "$config"; } || ' +
      'doubt "This host may have missed a reconfiguration. A voter that it does not know would join it at once, and drop data that only that voter has." ' +
      '"This host knows:" $(voters). "On every other ZooKeeper host that still exists, read the file that dynamicConfigFile names." ' +
      '"If one lists another server, add that to metaStore.url and metaStore.members, and plan again."',
    `[ -z "$doubts" ] || fail "If you find no other machine, run this script again with ${VOTERS_COMPARED}."`,
  ];
}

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
