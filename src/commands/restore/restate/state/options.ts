/** The options with which `restore` puts single objects back into a running Restate cluster. */
export const OBJECT_OPTIONS = [
  [
    '--service <NAME>',
    'restore the state of this virtual object or workflow in the running cluster',
    'restate',
  ],
  ['--key <KEY>', 'with --service: restore only this object', 'repeat', 'restate'],
  [
    '--keys-from <FILE>',
    'with --service: a key on each line, or the JSON of `history diff` or `history query`',
    'restate',
  ],
  [
    '--scope <SCOPE>',
    'with --service: the scope of the objects (default: all scopes, or none for --key)',
    'restate',
  ],
  ['--handler <NAME>', 'with --service: the damage was done by this handler', 'repeat', 'restate'],
  [
    '--deployment <ID>',
    'with --service: the damage was done by this deployment, or by ID@PERIOD; --to is then optional',
    'repeat',
    'restate',
  ],
  ['--damaged-until <MOMENT>', 'with --service: the damage was done up to this time', 'restate'],
  ['--undo <RUN_ID>', 'put back the values that an earlier restore of objects replaced', 'restate'],
  ['--skip-changed', 'leave the objects that have other changes than the damage as they are', 'restate'],
  [
    '--accept-overwrite <KEY>',
    'give up the other changes of this object, or of `all` that the plan lists',
    'repeat',
    'restate',
  ],
  [
    '--show-values',
    'include the values of the objects in JSON, and in the output of an unattended apply',
    'restate',
  ],
  [
    '--wait <DURATION>',
    'how long to wait for objects that a running handler has locked (default: 60s)',
    'restate',
  ],
] as const;
