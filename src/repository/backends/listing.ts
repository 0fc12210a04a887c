import type { PageEnd } from '../../system/pages.ts';
import type { Attempt } from './progress.ts';

export interface Page extends PageEnd {
  /** In ascending order. */
  readonly names: readonly string[];
  /** The size of each of these objects, if the service reports it. */
  readonly sizes?: readonly (number | undefined)[];
}

export interface ListRequest {
  readonly prefix: string;
  /** The service may leave out the names up to this one. */
  readonly after?: string | undefined;
  /** The size of a page, by its index. `undefined` stands for the service's largest page. */
  size(page: number): number | undefined;
  /** Sends the request for one page, with a timeout and retries. */
  send<T>(request: (attempt: Attempt) => Promise<T>): Promise<T>;
}
