/**
 * A long computation that yields regularly, so that its caller can let the event loop run. It must not depend on state
 * that can change while it is suspended.
 */
export type Sliced<T> = Generator<undefined, T, undefined>;

/** Runs the computation to completion synchronously. */
export function atOnce<T>(work: Sliced<T>): T {
  let step = work.next();
  while (step.done !== true) step = work.next();
  return step.value;
}
