/**
 * The awareness states of one document that a node knows, and passes on. Pure.
 *
 * It follows the rule of y-protocols: a higher clock wins, and `null` wins at the same clock. So a state that arrives
 * by several paths is passed on once. Unlike an `Awareness`, it is bounded, and knows the node of each client.
 */
import type { ClientState, OwnState } from './frames.ts';
import { maxStates, maxStatesBytes, stateLifeMs } from './limits.ts';

export class Presence {
  readonly #states = new Map<number, { readonly state: ClientState; readonly seenAt: number }>();
  #bytes = 0;

  *all(): Iterable<ClientState> {
    for (const { state } of this.#states.values()) yield state;
  }

  clients(): Iterable<number> {
    return this.#states.keys();
  }

  of(client: number): ClientState | undefined {
    return this.#states.get(client)?.state;
  }

  /** Returns whether the state is new. Those of this node's own clients are taken even if there is no room. */
  take(state: ClientState, now: number, isOwn = false): boolean {
    const known = this.#states.get(state.client)?.state;
    const bytes = this.#bytes + state.json.length - (known?.json.length ?? 0);
    if (!isOwn) {
      if (known === undefined ? this.#states.size >= maxStates : !replaces(state, known)) return false;
      if (bytes > Math.max(maxStatesBytes, this.#bytes)) return false;
    }
    this.#states.set(state.client, { state, seenAt: now });
    this.#bytes = bytes;
    return true;
  }

  /** Removes and returns the states that were not renewed in time. */
  expire(now: number): ClientState[] {
    const old = [...this.#states.values()].filter(({ seenAt }) => now - seenAt >= stateLifeMs);
    for (const { state } of old) {
      this.#states.delete(state.client);
      this.#bytes -= state.json.length;
    }
    return old.map(({ state }) => state);
  }
}

/** Returns who a client with a grant is, as its node has noted it. */
export const subjectIn = ({ json }: OwnState): unknown => JSON.parse(json)?.$subject;

function replaces(state: ClientState, known: ClientState): boolean {
  if (state.owner === known.owner)
    return state.clock > known.clock || (state.clock === known.clock && state.json === 'null' && known.json !== 'null');
  // Only a client with a grant moves to another node.
  const subject = state.clock > known.clock ? subjectIn(state) : undefined;
  return subject !== undefined && (known.json === 'null' || subject === subjectIn(known));
}
