import { type SharedOrder, settle } from '../../protocols/store/local-store.ts';

/** Lets time pass until something is so. */
export async function until(shared: SharedOrder, isSo: () => boolean): Promise<void> {
  for (let waited = 0; !isSo(); waited += 50) {
    if (waited > 600_000) throw new Error(`Not so after ten minutes: ${isSo}`);
    await shared.clock.advance(50);
    shared.runLate();
    shared.tick();
    await settle();
  }
}

/** Lets time pass until the promise settles, and returns its value or its error. */
export async function outcomeOf(shared: SharedOrder, promise: Promise<unknown>): Promise<unknown> {
  const outcomes: unknown[] = [];
  void promise.catch((error: unknown) => error).then((outcome) => outcomes.push(outcome));
  await until(shared, () => outcomes.length > 0);
  return outcomes[0];
}
