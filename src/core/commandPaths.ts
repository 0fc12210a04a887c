/**
 * The files that declare options add them here with `declare module`: `global` and `commands`.
 * This file cannot import them, because they depend on it.
 */
export interface Declarations extends Record<never, never> {}

/** Every command as it is typed, such as `backups list`. */
export type CommandPath = Declarations['commands']['path'];
