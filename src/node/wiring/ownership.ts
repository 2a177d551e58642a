/** Lets a node that a kind names among its hosts reveal the sealed bids of that kind's agents. */
import type { KnownRules } from '../../agents/shared/ownership/known-rules.ts';
import { revealCopies } from '../../protocols/coordination/primitives/auctions/revealer.ts';
import type { Following, Store } from '../../protocols/store/store.ts';

/** Returns a function that stops it. Other nodes send nothing for this. */
export function revealWhileNamed(rules: KnownRules, store: Store): () => void {
  let revealing: Following | undefined;
  const stop = (): void => {
    revealing?.stop();
    revealing = undefined;
  };
  const unsubscribe = rules.onChange(() => {
    if (rules.inForce.values().some((hosts) => hosts.includes(rules.self))) revealing ??= revealCopies(store);
    else stop();
  });
  return () => {
    unsubscribe();
    stop();
  };
}
