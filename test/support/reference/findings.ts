import { commandFor } from '../../../src/core/findings/causes.ts';
import { EXPLAINED, type FindingCode } from '../../../src/core/findings/finding.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { code, page, table } from './markdown.ts';

const INTRODUCTION = `\`vlog-dr assess\` reports each problem as a finding with a permanent code, which scripts and [playbooks](playbooks.md) can rely on.
The table lists the most urgent findings first, in the order that \`assess\` uses.

A *critical* finding means that data or availability is lost, or can be lost at any moment. A *warning* means that the next failure may
cause such a loss. A finding with the severity *info* is only a note.

The table gives the usual severity, playbook and command for a native cluster. An actual finding may name different ones, especially on
Restate, so follow the output of \`assess\`. The last column says what to do if no playbook or command can end the finding.`;

export function findingsPage(): string {
  const codes = Object.keys(EXPLAINED) as FindingCode[];
  return page('Findings', 'src/core/findings/catalogue/', [
    INTRODUCTION,
    table(['Code', 'Severity', 'Meaning', 'Playbook', 'Next command', 'Remedy'], codes.map(row)),
  ]);
}

function row(finding: FindingCode): string[] {
  const { severity, playbook, meaning, remedy } = EXPLAINED[finding];
  const next = commandFor({
    code: finding,
    message: '',
    logId: logId('LOG'),
    serverIds: [serverId('SERVER')],
  })?.toString();
  return [
    code(finding),
    severity,
    meaning,
    playbook ? code(playbook) : '',
    next ? code(next) : '',
    remedy ?? '',
  ];
}
