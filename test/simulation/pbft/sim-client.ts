/** An honest client on virtual time. */
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { stepClient } from '../../../src/protocols/pbft/client.ts';
import type { ClientInput, CommandOutcome } from '../../../src/protocols/pbft/client-contract.ts';
import type { ClientState } from '../../../src/protocols/pbft/client-state.ts';
import { encodeMessage } from '../../../src/protocols/pbft/encoding.ts';
import { validate } from './judge.ts';
import type { Keys } from './keys.ts';
import type { World } from './world.ts';

export class SimulatedClient {
  state: ClientState;
  /** The sessions that earlier processes were opening. Each may still replace the session of this one. */
  strayOpens = 0;
  readonly #unsettled = new Set<number>();
  readonly #world: World;
  readonly #keys: Keys;
  readonly #onSettled: (id: number, outcome: CommandOutcome) => void;
  #wakeAt = Number.NEGATIVE_INFINITY;

  constructor(world: World, keys: Keys, state: ClientState, onSettled: (id: number, outcome: CommandOutcome) => void) {
    this.#world = world;
    this.#keys = keys;
    this.state = state;
    this.#onSettled = onSettled;
  }

  get id(): NodeId {
    return this.state.self;
  }

  /** Replaces the process, and returns how many calls end with it. Replies on their way reach the new one. */
  restart(state: ClientState): number {
    const { size } = this.#unsettled;
    this.#unsettled.clear();
    if (this.state.opening !== undefined) this.strayOpens++;
    this.state = state;
    return size;
  }

  receive(from: NodeId, bytes: Uint8Array): void {
    const accepted = validate(bytes, from, this.state.context, this.#keys.verify);
    if (typeof accepted !== 'string') this.feed({ type: 'message', accepted });
  }

  feed(input: ClientInput): void {
    const world = this.#world;
    const now = { monotonicMs: world.now, wallMs: world.now };
    if ('id' in input) this.#unsettled.add(input.id);
    for (const effect of stepClient(this.state, input, now)) {
      if (effect.type === 'settled') {
        this.#unsettled.delete(effect.id);
        this.#onSettled(effect.id, effect.outcome);
      } else if (effect.type === 'send') {
        const bytes = encodeMessage(effect.message);
        for (const to of effect.to) world.send(this.id, to, bytes);
      } else this.#wake(effect.atMs);
    }
  }

  #wake(at: number): void {
    if (this.#wakeAt > this.#world.now && this.#wakeAt <= at) return;
    this.#wakeAt = at;
    this.#world.at(at, () => {
      if (this.#wakeAt !== at) return;
      this.#wakeAt = Number.NEGATIVE_INFINITY;
      this.feed({ type: 'wake' });
    });
  }
}
