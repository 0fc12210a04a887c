import type { Reporter, TestModule } from 'vitest/node';

/** Lists the test files that took at least five seconds, including their hooks, with the slowest first. */
export default class FileTimes implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const lines = modules
      .map((module) => ({ file: module.relativeModuleId, seconds: module.diagnostic().duration / 1000 }))
      .filter(({ seconds }) => seconds >= 5)
      .sort((a, b) => b.seconds - a.seconds)
      .map(({ file, seconds }) => `${seconds.toFixed(0).padStart(5)} s  ${file}`);
    if (lines.length > 1) console.log(`The slowest files:\n${lines.join('\n')}\n`);
  }
}
