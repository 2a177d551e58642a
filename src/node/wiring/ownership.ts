/** Lets a node that a kind names among its hosts reveal the sealed bids of that kind's agents. */
import type { Policies } from '../../agents/shared/policy/policies.ts';
import { revealCopies } from '../../protocols/coordination/primitives/auctions/revealer.ts';
import type { Following, Store } from '../../protocols/store/store.ts';

/** Returns a function that stops it. Other nodes send nothing for this. */
export function revealWhileNamed(policies: Policies, store: Store): () => void {
  let revealing: Following | undefined;
  const stop = (): void => {
    revealing?.stop();
    revealing = undefined;
  };
  const unsubscribe = policies.on('hosts', () => {
    if (policies.directory.hosts.values().some((hosts) => hosts.includes(policies.self)))
      revealing ??= revealCopies(store);
    else stop();
  });
  return () => {
    unsubscribe();
    stop();
  };
}
