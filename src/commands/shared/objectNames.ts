import { findCloseNames } from '../../core/closeNames.ts';
import { shellText } from '../../core/commandLine.ts';
import { grouped } from '../../core/compare.ts';
import type { Change } from '../../core/restate/objects/objectHistory.ts';
import {
  labelObject,
  listObjects,
  type ObjectId,
  parseLabel,
} from '../../core/restate/objects/objectState.ts';
import { escapeText, parseObject } from '../../core/restate/objects/objectText.ts';
import { type DamageCriteria, mayBeDamage, namesWriter } from '../../core/restate/objects/stateRepair.ts';
import { listOf } from '../../core/text.ts';

/** Matches the names that an operator typed or pasted with those that exist. */

/**
 * Lists the objects that a typed key can mean: the key itself, then the object whose label it is, then the
 * object that a table prints in this way.
 */
export function listReadings(typed: ObjectId): ObjectId[] {
  const printed = listOf(parseLabel(typed.key), parseObject(typed.key))
    .filter(({ scope }) => typed.scope === undefined || scope === undefined || scope === typed.scope)
    .map((id) => ({ ...typed, ...id }))
    .filter(({ key, scope }) => !/\p{Surrogate}/u.test(`${key} ${scope}`));
  return [...new Map([typed, ...printed].map((id) => [labelObject(id), id])).values()];
}

export interface ResolvedKeys {
  readonly labels: ReadonlySet<string>;
  readonly unmatched: readonly ObjectId[];
  /** One sentence for each key that matches several objects. */
  readonly ambiguities: readonly string[];
}

/** Chooses the first reading of each key that exists. */
export function resolveKeys(typed: readonly ObjectId[], exists: (label: string) => boolean): ResolvedKeys {
  const matches = typed.map((id) => ({ id, found: listReadings(id).map(labelObject).filter(exists) }));
  const labels = new Set(matches.flatMap(({ found }) => found.slice(0, 1)));
  return {
    labels,
    unmatched: matches.filter(({ found }) => found.length === 0).map(({ id }) => id),
    ambiguities: matches.flatMap(({ id, found: [chosen, ...others] }) =>
      others
        .filter((label) => !labels.has(label))
        .map(
          (label) =>
            `The key ${quote(id.key)} was taken to mean the object ${chosen}, but may also mean ${label}, which is not selected.`,
        ),
    ),
  };
}

/** Comparing a key with all others is slow, so only the first keys get a suggestion. */
const MOST_SUGGESTED = 3;

export function describeUnmatchedKeys(unmatched: readonly ObjectId[], known: readonly ObjectId[]): string {
  const byKey = grouped(known, ({ key }) => key);
  const close = unmatched
    .slice(0, MOST_SUGGESTED)
    .flatMap((id) => findCloseNames(parseLabel(id.key)?.key ?? id.key, byKey.keys()))
    .flatMap((key) => byKey.get(key)?.slice(0, MOST_SUGGESTED) ?? []);
  return `These keys match no object: ${listObjects(unmatched)}.${suggest(close.map(labelObject))}`;
}

export function describeUnmatchedScope(scope: string, known: readonly ObjectId[]): string {
  const scopes = new Set(known.flatMap((id) => id.scope ?? []));
  return `No object has the scope ${quote(scope)}.${suggest(findCloseNames(scope, scopes).map(quote))}`;
}

/** Returns one sentence for each handler or deployment that made none of these changes. */
export function describeUnmatchedWriters(criteria: DamageCriteria, changes: readonly Change[]): string[] {
  const check = (kind: 'handler' | 'deployment', typed: readonly string[]): string[] => {
    const writers = new Set(changes.flatMap(({ call }) => call?.[kind] ?? []));
    return typed
      .filter((name) => !writers.has(name))
      .map((name) => {
        const all = [...writers].slice(0, MOST_WRITERS).map(quote).join(', ');
        const hint =
          suggest(findCloseNames(name, writers).map(quote)) || (all && ` The writers include ${all}.`);
        return `No ${kind} named ${quote(name)} wrote to the selected objects in this period.${hint}`;
      });
  };
  const unmatched = [...check('handler', criteria.handlers), ...check('deployment', criteria.deployments)];
  if (unmatched.length > 0 || !namesWriter(criteria)) return unmatched;
  if (changes.some((change) => mayBeDamage(change, criteria))) return [];
  return ['No change of the selected objects matches all the options that describe the damage.'];
}

const MOST_WRITERS = 10;

export function suggest(names: readonly string[]): string {
  return names.length === 0 ? '' : ` Did you mean ${[...new Set(names)].join(' or ')}?`;
}

function quote(name: string): string {
  return shellText([escapeText(name)]);
}
