// This type is apart from `run-scope.ts`, whose declarations need Node.js and so must not reach a web page.

/** Work that has sent a key, and may send it again. Another home keeps the key's run until that work has ended. */
export type Dependent = {
  readonly home: string;
  readonly run: string;
  /** A token of that run. It tells the run from a later one with the same id. */
  readonly token: number;
  /** The call of a step. An undo, and code outside of steps, may be repeated until the run has ended. */
  readonly call?: number | undefined;
};
