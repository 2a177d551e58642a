/**
 * Makes virtual time wait for WebCrypto, which computes on other threads. Libraries call it where no test can see, as
 * the AI SDK does for signed approvals. Minutes of virtual time would otherwise pass during one hash.
 */
import type { SimulatedWorld } from '../p2p/simulated/world.ts';

const worlds = new Set<SimulatedWorld>();
let restore: (() => void) | undefined;

/** Holds the world's time during every call of `crypto.subtle`, until the returned function is called. */
export function waitForWebCrypto(world: SimulatedWorld): () => void {
  worlds.add(world);
  restore ??= wrapMethods();
  return () => {
    worlds.delete(world);
    if (worlds.size > 0) return;
    restore?.();
    restore = undefined;
  };
}

/** Returns the function that puts the methods back. */
function wrapMethods(): () => void {
  const { subtle } = crypto;
  const names = Object.keys(Object.getPrototypeOf(subtle));
  const former = Object.getOwnPropertyDescriptors(subtle);
  for (const name of names) {
    const method = Reflect.get(subtle, name) as (...given: unknown[]) => Promise<unknown>;
    // A call does not show which simulation has made it, so all of them wait.
    const held = (...given: unknown[]): Promise<unknown> =>
      worlds.values().reduce((work, world) => world.holdFor(work), method.apply(subtle, given));
    Reflect.set(subtle, name, held);
  }
  return () => {
    for (const name of names) Reflect.deleteProperty(subtle, name);
    Object.defineProperties(subtle, former);
  };
}
