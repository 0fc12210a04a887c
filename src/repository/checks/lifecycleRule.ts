/** An enabled rule of a bucket that makes current objects unreadable once they are old enough. */
export interface LifecycleRule {
  readonly name: string;
  readonly action: 'deletes' | 'archives';
  /** For example `after 30 days`. */
  readonly when: string;
  /** The rule applies to names that start with one of these. */
  readonly prefixes: readonly string[];
}
