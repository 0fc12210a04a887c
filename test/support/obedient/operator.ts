import { shellWords } from '../../../src/core/commandLine.ts';
import { type CliResult, runCli } from '../cli.ts';
import { commandsIn } from '../printed.ts';

/** The system on which the operator works. It knows nothing of the plan that was interrupted. */
export interface Workplace {
  /** Starts a command that runs until it is stopped, such as `backup --follow`. */
  startService(args: readonly string[]): void;
  /** Runs any other command. By default, it gets a process of its own. */
  run?(args: readonly string[]): Promise<CliResult>;
  /**
   * Carries out the instructions on a screen that no command can, such as stopping a machine. Returns
   * `assess again` if that work replaces the command on the screen.
   */
  doManualWork(screen: string): Promise<unknown>;
  /** Says why the system is not back in order, or returns `undefined` if it is. */
  findDisorder(): Promise<string | undefined>;
}

/**
 * An operator who never thinks. It runs the command that the last screen proposes, exactly as it is printed,
 * and `assess` if there is none. `--yes` stands for typing the cluster's name. Returns every screen, and
 * throws if the system is not in order after `mostCommands`.
 */
export async function obey(
  workplace: Workplace,
  config: string,
  firstScreen: string,
  mostCommands = 6,
): Promise<string[]> {
  const screens = [firstScreen];
  const run = workplace.run?.bind(workplace) ?? runCli;
  let disorder: string | undefined;
  for (let count = 1, screen = firstScreen; count <= mostCommands; count += 1) {
    const args = findProposal(screen) ?? ['assess', '--config', config];
    const isService = args.includes('--follow') || args[1] === 'follow';
    if (isService) workplace.startService(args);
    screen = isService ? '' : toScreen(await run([...args, '--yes']));
    screens.push(`> ${args.join(' ')}\n${screen}`);
    const isOutdated = (await workplace.doManualWork(screen)) === 'assess again';
    if (isOutdated) screen = '';
    const hasOnlyLooked = !isService && !args.includes('--apply') && args[1] !== 'resume';
    if (hasOnlyLooked && findProposal(screen) !== undefined && count < mostCommands) continue;
    disorder = await workplace.findDisorder();
    if (disorder === undefined) return screens;
    if (args[0] === 'assess' && !isOutdated && findProposal(screen) === undefined) break;
  }
  throw new Error(`The advice leads nowhere: ${disorder}\n${screens.join('\n')}`);
}

export function toScreen({ stdout, stderr }: CliResult): string {
  return `${stderr}${stdout}`;
}

/** A plan's last resort, or the command after `next:`, or else the one in the last warning that has any. */
function findProposal(screen: string): string[] | undefined {
  const lines = screen.split('\n').toReversed();
  const [command] = [/^Last resort/, /^next: /i, /^! /].flatMap((start) =>
    lines.filter((line) => start.test(line)).flatMap(commandsIn),
  );
  return command === undefined ? undefined : shellWords(command).slice(1);
}
