import type { Diagnosis, Invocation, ServerState, Service } from './driver.ts';

/** The scripts that ask systemd how it runs a unit, and the parsers of their output. */

/** Returns the `systemctl` command for one unit, as shell text. */
export type UnitCommand = (...args: string[]) => string;

const PROPERTIES = [
  'LoadState,ActiveState,SubState,UnitFileState,MainPID,ExecMainPID,Job,InvocationID,ControlGroup',
  'ExecStart,Environment,EnvironmentFiles,WorkingDirectory,User',
].join(',');

/** `MainPID` is 0 for a unit that wraps an init script, so the processes are found by their control group. */
function showUnit(systemctl: UnitCommand): string {
  return `unit=$(${systemctl('show', `--property=${PROPERTIES}`)}) || exit
property() { printf '%s\\n' "$unit" | sed -n "s/^$1=//p"; }
group=$(property ControlGroup)
pids=$([ -z "$group" ] || grep -lsF -- "$group" /proc/[0-9]*/cgroup | cut -d/ -f3)
printf '%s\\n' "$unit"`;
}

export function describeScript(systemctl: UnitCommand): string {
  return `${showUnit(systemctl)}
encode() { base64 2>/dev/null <"$1" | tr -d '\\n'; }
property EnvironmentFiles | sed 's/ (ignore_errors=.*//' | while read -r file; do
  [ -e "$file" ] || continue
  [ -r "$file" ] || { echo "cannot read $file" >&2; exit 1; }
  echo "EnvironmentText=$(encode "$file")"
done || exit
for pid in $pids; do
  p=/proc/$pid
  echo "Process=$(encode $p/cmdline) $(encode $p/environ) $(sed -n 's/^Uid:.\\([0-9]*\\).*/\\1/p' $p/status) $(readlink $p/cwd)"
done 2>/dev/null`;
}

/**
 * journald may be behind on a busy host, so the script first lets it catch up. It records no invocation id
 * for lines that it reads after the unit has ended, so those of the main process are also selected by its PID.
 */
export function diagnoseScript(systemctl: UnitCommand): string {
  return `${showUnit(systemctl)}
echo "Processes=$pids"
id=$(property InvocationID)
timeout 5 journalctl --sync 2>/dev/null
[ -z "$id" ] || journalctl -q -b -o cat -n 100 "_SYSTEMD_INVOCATION_ID=$id" + "INVOCATION_ID=$id" \\
  + "_PID=$(property ExecMainPID)" | sed 's/^/Log=/'`;
}

export function readProperty(output: string, name: string): string {
  return readProperties(output, name)[0] ?? '';
}

function readProperties(output: string, name: string): string[] {
  return output
    .split('\n')
    .flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) : []));
}

export function parseService(unit: string, output: string): Service {
  const files = readProperties(output, 'EnvironmentText').flatMap((text) =>
    parseEnvironmentFile(decode(text)),
  );
  // A file overrides `Environment=`, regardless of their order in the unit.
  const env = toEnvironment([...splitWords(readProperty(output, 'Environment')), ...files]);
  const cwd = readProperty(output, 'WorkingDirectory').replace(/^[!-]+/, '') || '/';
  const user = readProperty(output, 'User');
  const configured = readProperties(output, 'ExecStart').map((command): Invocation => {
    const line = /argv\[\]=(.*?) ; ignore_errors=/.exec(command)?.[1] ?? '';
    // A shell may set a variable that the unit does not.
    const isScript = /^\S*sh -\w*c /.test(line);
    const expanded = line.replace(
      /\$\{(\w+)\}|\$(\w+)/g,
      (reference, braced, plain) => env[braced ?? plain] ?? (isScript ? reference : ''),
    );
    return { args: splitWords(expanded), env, cwd, ...(user !== '' && { user }) };
  });
  return {
    label: `the unit ${unit}`,
    state: parseState(output),
    configured,
    running: readProperties(output, 'Process').map(parseProcess),
    isEnabled: !['disabled', 'enabled-runtime'].includes(readProperty(output, 'UnitFileState')),
  };
}

/** A unit that waits for an automatic restart is `activating`, so it counts as running. */
export function parseState(output: string): ServerState {
  const isInactive = ['inactive', 'failed'].includes(readProperty(output, 'ActiveState'));
  return isInactive && readProperty(output, 'MainPID') === '0' ? 'stopped' : 'running';
}

export function parseDiagnosis(output: string): Diagnosis {
  const hasEnded = ['dead', 'failed', 'exited'].includes(readProperty(output, 'SubState'));
  const isIdle = readProperty(output, 'Job') === '' && readProperty(output, 'Processes') === '';
  return { isDown: hasEnded && isIdle, log: readProperties(output, 'Log').join('\n') };
}

function parseProcess(line: string): Invocation {
  const [args = '', env = '', user = '', ...cwd] = line.split(' ');
  const split = (encoded: string) => decode(encoded).split('\0').filter(Boolean);
  return { args: split(args), env: toEnvironment(split(env)), cwd: cwd.join(' ') || '/', user };
}

function decode(base64: string): string {
  return Buffer.from(base64, 'base64').toString();
}

function toEnvironment(assignments: readonly string[]): Record<string, string> {
  const pairs = assignments.map((assignment) => /^(\w+)=(.*)$/s.exec(assignment));
  return Object.fromEntries(pairs.flatMap((pair) => (pair === null ? [] : [[pair[1], pair[2]]])));
}

/** A value ends with its line, unless it is quoted or the line ends with a backslash. */
function parseEnvironmentFile(text: string): string[] {
  const assignment = /^[ \t]*(\w+)[ \t]*=[ \t]*(?:"((?:\\.|[^"\\])*)"|'([^']*)'|((?:\\.|[^\n\\])*))/gms;
  return [...text.matchAll(assignment)].map(([, name, double, single, plain = '']) => {
    const value = single ?? (double ?? plain.trim()).replaceAll('\\\n', '').replace(/\\(["\\$`])/g, '$1');
    return `${name}=${value}`;
  });
}

/** Splits at white space outside quotes, and removes the quotes. */
export function splitWords(line: string): string[] {
  const words = line.match(/(?:"(?:\\.|[^"\\])*"|'[^']*'|\S)+/g) ?? [];
  return words.map((word) =>
    word.replace(
      /"((?:\\.|[^"\\])*)"|'([^']*)'/g,
      (_, double, single) => single ?? double.replace(/\\(.)/g, '$1'),
    ),
  );
}
