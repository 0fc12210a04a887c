import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import type { RecordRef, Services } from '../../../core/restate/application/services.ts';
import type { RecordFacts } from '../../../core/restate/logs/records.ts';
import { RULES, SCHEMA } from '../../../core/restate/values.ts';
import { listDeployments, listRulePatterns } from '../format/services.ts';

export interface InForce {
  /** The records with the registers that are later than those of the base. */
  readonly records: readonly RecordRef[];
  readonly services: Services;
  /**
   * Whether records in the cut show that these versions were in force. Otherwise only the base's time does.
   */
  readonly isLogged: boolean;
}

/** The first record of a log that pins an invocation to a deployment. */
export interface Pin extends RecordRef {
  readonly deployment: string;
  readonly createdAt: number;
}

interface Change extends RecordRef {
  readonly key: string;
  readonly version: number;
}

type Ends = ReadonlyMap<number, bigint>;

/**
 * Finds the deployments and rules of a cut from the records before it. The highest version that any partition
 * has logged is in force, unless the base has a higher one. No clock is involved. Feed the ledger each log in
 * order.
 */
export class ServiceLedger {
  readonly #base: RegisterSet;
  readonly #changes: Change[] = [];
  /** Every partition logs the same values, so each is held once. */
  readonly #values = new Map<string, RegisterValue>();
  readonly #firstPins = new Map<string, Pin>();
  /** The invocations that have not ended, by id. */
  readonly #running = new Map<string, Pin>();
  /** Later records that belong to the cut, because an invocation in the cut needs their deployment. */
  readonly #needed: { readonly by: Pin; readonly change: Change }[] = [];
  readonly #removed = new Set<string>();

  constructor(base: RegisterSet) {
    this.#base = base;
  }

  add(record: RecordRef & { readonly createdAt: number }, content: RecordFacts | undefined): void {
    const { logId, lsn, createdAt } = record;
    const { register, pin, ended } = content ?? {};
    if (register !== undefined) this.#changes.push(this.#remember({ logId, lsn }, register));
    if (ended !== undefined) this.#running.delete(ended);
    if (pin === undefined) return;
    const found = { logId, lsn, createdAt, deployment: pin.deployment };
    const key = `${logId} ${pin.deployment}`;
    this.#running.set(pin.invocation, found);
    if (!this.#firstPins.has(key)) this.#firstPins.set(key, found);
  }

  /**
   * Finds a pin to a deployment that no version up to the cut contains. A leader can start an invocation on a
   * new deployment just before it logs that deployment. Resolve it with `explain`.
   */
  findUnexplainedPin(ends: Ends): Pin | undefined {
    const schemas = [
      this.#base.get(SCHEMA),
      ...this.#listChanges(ends, SCHEMA).map((one) => this.#read(one)),
    ];
    const lists = [...new Set(schemas)].map((schema) =>
      schema === undefined ? [] : listDeployments(schema),
    );
    if (lists.includes(undefined)) return undefined;
    const known = new Set([...this.#removed, ...lists.flatMap((list = []) => list.map(({ id }) => id))]);
    return [...this.#firstPins.values()].find((pin) => isBefore(pin, ends) && !known.has(pin.deployment));
  }

  /**
   * `next` is the first version that the pin's log has after it. If that lacks the deployment, it had been
   * removed.
   */
  explain(pin: Pin, next?: { readonly lsn: bigint; readonly value: RegisterValue }): void {
    if (next === undefined || !listDeployments(next.value)?.some(({ id }) => id === pin.deployment)) {
      this.#removed.add(pin.deployment);
      return;
    }
    const change = this.#remember({ logId: pin.logId, lsn: next.lsn }, { key: SCHEMA, value: next.value });
    this.#needed.push({ by: pin, change });
  }

  findInForce(ends: Ends): InForce {
    const registers = new Map(this.#base);
    const records = [SCHEMA, RULES].flatMap((key) => {
      const [newest] = this.#listChanges(ends, key).sort((a, b) => b.version - a.version);
      const value = newest && this.#read(newest);
      if (newest === undefined || value === undefined) return [];
      if (value.version <= (registers.get(key)?.version ?? 0)) return [];
      registers.set(key, value);
      return [{ logId: newest.logId, lsn: newest.lsn }];
    });
    const pinned = [...this.#running.values()].filter((pin) => isBefore(pin, ends));
    const isLogged = [SCHEMA, RULES].every((key) => {
      const version = registers.get(key)?.version;
      return version === undefined || this.#listChanges(ends, key).some((one) => one.version === version);
    });
    return {
      records,
      isLogged,
      services: describeServices(registers, new Set(pinned.map((pin) => pin.deployment))),
    };
  }

  #listChanges(ends: Ends, key: string): Change[] {
    const needed = this.#needed.flatMap(({ by, change }) => (isBefore(by, ends) ? [change] : []));
    return [...this.#changes.filter((one) => isBefore(one, ends)), ...needed].filter(
      (one) => one.key === key,
    );
  }

  #remember(at: RecordRef, { key, value }: NonNullable<RecordFacts['register']>): Change {
    this.#values.set(`${key} ${value.version}`, value);
    return { ...at, key, version: value.version };
  }

  #read({ key, version }: Change): RegisterValue | undefined {
    return this.#values.get(`${key} ${version}`);
  }
}

function isBefore({ logId, lsn }: RecordRef, ends: Ends): boolean {
  return lsn < (ends.get(logId) ?? 0n);
}

function describeServices(registers: RegisterSet, pinned: ReadonlySet<string>): Services {
  const [schema, book] = [registers.get(SCHEMA), registers.get(RULES)];
  const all = schema === undefined ? [] : listDeployments(schema);
  const rules = book === undefined ? [] : listRulePatterns(book);
  const newest = new Map<string, number>();
  for (const { name, revision } of all?.flatMap(({ services }) => services) ?? [])
    newest.set(name, Math.max(revision, newest.get(name) ?? 0));
  const deployments = all?.map(({ id, address, services }) => {
    const serves = services.filter(({ name, revision }) => newest.get(name) === revision);
    return { id, address, serves: serves.map(({ name }) => name).sort() };
  });
  // Restate stores both in hash maps, and the same evidence must give the same plan.
  return {
    ...(deployments && { deployments: deployments.sort((a, b) => (a.id < b.id ? -1 : 1)) }),
    ...(rules && { rules: rules.sort() }),
    removed: [...pinned].filter((id) => all?.every((one) => one.id !== id)).sort(),
  };
}
