import { posix } from 'node:path';
import { scriptText } from '../../../core/commandLine.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import type { Clock } from '../../../system/ports.ts';
import type { HostedServer, MemberDriver, Service } from '../../hosts/driver.ts';
import type { AssumedDirectories } from '../admin.ts';
import { assignDirectories, guessOwner } from './installScript.ts';
import type { DataFile, MemberLayout, MemberProduct } from './product.ts';

/** The result of inspecting a host on which the member can be replaced. */
export interface Inspection {
  readonly server: HostedServer;
  readonly service: Pick<Service, 'label' | 'isEnabled' | 'restartPolicy'>;
  /** Whether the system reports the member as stopped. */
  readonly isStopped: boolean;
  readonly layout: MemberLayout;
  /** Absent if the files may belong to root. */
  readonly owner?: { readonly uid: string; readonly name: string };
  readonly hasData: boolean;
  /** Empty if the member has no data, or only a part from which it cannot start. */
  readonly files: readonly DataFile[];
  readonly version: string | undefined;
  readonly freeBytes: number | undefined;
  /** Present if the layout is assumed. */
  readonly assumed?: AssumedDirectories;
}

const DONE = 'vlog-dr done';
const TOOLS = 'gzip sha256sum head stat';

/** Changes nothing. Throws `PortError` with the reason why a recovery of this member would fail. */
export async function inspectHost<Member>(
  driver: MemberDriver,
  product: MemberProduct<Member>,
  member: Member,
  { answers, clock }: { readonly answers: () => Promise<boolean>; readonly clock: Clock },
): Promise<Inspection> {
  const located = product.locate(member);
  const service = await driver.describe(located);
  const run = async (script: string): Promise<string> => {
    const output = await driver.runScript(located, `${script}\necho '${DONE}'`);
    if (output.trimEnd().endsWith(DONE)) return output;
    throw new PortError('outcomeUnknown', { subject: 'sh', message: 'the script did not run to its end' });
  };
  const layout = await product.readLayout(member, service, async (path) => {
    const file = scriptText([path]);
    const output = await run(`[ ! -e ${file} ] || { text=$(base64 <${file}) || exit; echo text $text; }`);
    const [, encoded] = /^text ?(.*)$/m.exec(output) ?? [];
    return encoded === undefined ? undefined : Buffer.from(encoded, 'base64').toString();
  });
  const lastingDirs = [layout.dataDir, layout.logDir ?? []].flat();
  const server = { ...located, dataDir: layout.dataDir, lastingDirs };
  await driver.check?.(server);
  const output = await run(probeScript(product, layout));
  const read = (key: string) =>
    [...output.matchAll(new RegExp(`^${key} (.*)$`, 'gm'))].map(([, text = '']) => text);
  assertMounts(read('dir'), read('fstab'), read('mount'), product.stateDir);
  const [uid, name, ownUid] = ['owner', 'name', 'uid'].map((key) => read(key).join('')) as [
    string,
    string,
    string,
  ];
  if (uid !== '' && ownUid !== '0' && ownUid !== uid)
    throw obstacle(server, `its files must belong to ${name || uid}, so vlog-dr needs that account or root`);
  const files = product.chooseFiles(read('file'));
  const isPartial = files.length === 0 && read('file').length > 0;
  const findData = [...assignDirectories(layout), ...product.findData(layout), 'echo "data $file"'];
  const [freeKiB] = read('free').filter((text) => /^\d+$/.test(text));
  const isStopped = (service.state ?? (await driver.state(server))) === 'stopped';
  const hasData = isPartial ? /^data \S/m.test(await run(findData.join('\n'))) : files.length > 0;
  const checkAssumed = async (): Promise<AssumedDirectories> => {
    if (!hasData) return {};
    // A system that knows the member's command also reports it as running while it waits to restart it.
    const isRunning = !isStopped && (service.configured.length === 0 || (await answers()));
    const said = await run(
      [...assignDirectories(layout), ...product.checkAssumed(layout, isRunning)].join('\n'),
    );
    const logHead = Buffer.from(/^log (.*)$/m.exec(said)?.[1] ?? '', 'base64');
    const [, age] = /^age (\d+)$/m.exec(said) ?? [];
    return omitUndefined({
      writtenAt: age === undefined ? undefined : clock.now() - 1_000 * Number(age),
      fault: /^fault (.*)$/m.exec(said)?.[1],
      clusterId: product.readClusterId?.(logHead),
    });
  };
  return {
    server,
    service,
    isStopped,
    ...(layout.isAssumed && { assumed: await checkAssumed() }),
    layout,
    ...(uid !== '' && { owner: { uid, name: name || uid } }),
    hasData,
    files,
    version: /\d+\.\d+\.\d+/.exec(read('version').join(''))?.[0],
    freeBytes: freeKiB === undefined ? undefined : Number(freeKiB) * 1024,
  };
}

function probeScript<Member>(product: MemberProduct<Member>, layout: MemberLayout): string {
  const { user, programDir } = layout;
  const guessed = guessOwner('""', product.account);
  const stated =
    user !== undefined && /^\d+$/.test(user) ? user : `$(id -u ${scriptText([user ?? ''])} 2>/dev/null)`;
  const program = programDir && product.versionProgram && posix.join(programDir, product.versionProgram);
  return `fail() { echo "$*" >&2; exit 1; }
${assignDirectories(layout).join('; ')}
PATH=$PATH:${scriptText([programDir ?? '/usr/local/bin'])}
for tool in ${TOOLS}; do command -v $tool >/dev/null || fail "$tool is not installed"; done
${product.toolChecks.join('\n')}
for dir in \${logs:+"$logs"} "$data"; do
  rest=
  while [ ! -e "$dir" ]; do rest=/\${dir##*/}$rest; dir=$(dirname "$dir"); done
  [ -w "$dir" ] && cd "$dir" || fail "$dir is not writable"
  echo "dir $(pwd -P)$rest"
done
echo "free $(df -Pk . 2>/dev/null | tail -n 1 | tr -s ' ' | cut -d' ' -f4)"
${program ? `echo "version $(${scriptText([program])} --version 2>/dev/null | head -n 1)"` : ''}
owner=${stated}
[ -n "$owner" ] || owner=${guessed}
echo "owner $owner"; echo "name $(id -nu "$owner" 2>/dev/null)"; echo "uid $(id -u)"
for f in ${product.filePatterns}; do [ ! -f "$f" ] || echo "file $f"; done
sed -n 's/^[[:space:]]*[^#[:space:]][^[:space:]]*[[:space:]]*\\(\\/[^[:space:]]*\\).*/fstab \\1/p' /etc/fstab 2>/dev/null
cut -d' ' -f2 /proc/mounts | sed 's/^/mount /'`;
}

/** In both cases a mount would hide the new data after the next reboot. */
function assertMounts(
  dirs: readonly string[],
  expected: readonly string[],
  mounted: readonly string[],
  stateDir: string,
): void {
  const contains = (parent: string, path: string) => `${path}/`.startsWith(posix.join(parent, '/'));
  const points = expected.map((point) => posix.resolve(point)).filter((point) => point !== '/');
  const missing = points.find(
    (point) => !mounted.includes(point) && dirs.some((dir) => contains(point, dir)),
  );
  if (missing !== undefined) throw obstacle({ name: missing }, 'it is in /etc/fstab, but is not mounted');
  const inner = [...points, ...mounted].find((point) =>
    dirs.some((dir) => contains(`${dir}/${stateDir}`, point)),
  );
  if (inner === undefined) return;
  throw obstacle({ name: inner }, 'it is a mount point inside the data that must be moved aside');
}

export function obstacle({ name }: Pick<HostedServer, 'name'>, message: string): PortError {
  return new PortError('conflict', { subject: name, message, isTransient: false });
}
