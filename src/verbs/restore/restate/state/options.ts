/** The options with which `restore` puts single objects back into a running Restate cluster. */
export const OBJECT_OPTIONS = [
  [
    '--service <NAME>',
    'Restate: restore the state of this virtual object or workflow in the running cluster',
  ],
  ['--key <KEY>', 'with --service: restore only this object', 'repeat'],
  [
    '--keys-from <FILE>',
    'with --service: a key on each line, or the JSON of `history diff` or `history query`',
  ],
  ['--scope <SCOPE>', 'with --service: the scope of the objects (default: all scopes, or none for --key)'],
  ['--handler <NAME>', 'with --service: the damage was done by this handler', 'repeat'],
  [
    '--deployment <ID>',
    'with --service: the damage was done by this deployment; --to is then optional',
    'repeat',
  ],
  ['--damaged-until <MOMENT>', 'with --service: the damage was done up to this time'],
  ['--undo <RUN_ID>', 'Restate: put back the values that an earlier restore of objects replaced'],
  ['--skip-changed', 'leave the objects that have other changes than the damage as they are'],
  [
    '--accept-overwrite <KEY>',
    'give up the other changes of this object, or of `all` that the plan lists',
    'repeat',
  ],
  ['--show-values', 'include the values of the objects in JSON, and in the output of an unattended apply'],
  ['--wait <DURATION>', 'how long to wait for objects that a running handler has locked (default: 60s)'],
] as const;
