import { ignoreDrError } from '../../../core/errors.ts';
import type { AdminClient, Row } from './adminClient.ts';

export interface QueryResult {
  readonly columns: readonly string[];
  /** Every row has every column. */
  readonly rows: readonly Row[];
}

/** Runs an operator's query. Throws `E_USAGE` if Restate rejects it. */
export async function runQuery(admin: AdminClient, sql: string): Promise<QueryResult> {
  const rows = await admin.query(sql);
  const found = new Set(await describeColumns(admin, sql));
  for (const row of rows) for (const name of Object.keys(row)) found.add(name);
  const columns = [...found];
  const complete = (row: Row): Row =>
    Object.fromEntries(columns.map((name) => [name, Object.hasOwn(row, name) ? narrow(row[name]) : null]));
  return { columns, rows: rows.map(complete) };
}

/**
 * The rows omit NULLs, so they show neither all columns nor their order. Only a `SELECT` can be described.
 */
async function describeColumns(admin: AdminClient, sql: string): Promise<string[]> {
  const rows = (await ignoreDrError(() => admin.query(`DESCRIBE ${sql}`), 'E_USAGE')) ?? [];
  return rows.map((row) => row.column_name).filter((name) => typeof name === 'string');
}

/** Keeps an integer as `bigint` only if a number cannot hold it. */
function narrow(value: unknown): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (Array.isArray(value)) return value.map(narrow);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, narrow(member)]));
}
