/** The agents that send each other messages. */
import { defineAgent, type Mesh } from '../../src/index.ts';
import type { Ball, Players } from './system.ts';

export function playersOn(mesh: Mesh, onLastHit: () => void): Players {
  const player = defineAgent({
    name: 'player',
    state: { hits: 0 },
    actions: {
      hit({ state, send, key }, { partner, left }: Ball): void {
        state.hits += 1;
        if (left === 0) onLastHit();
        else send(player, partner).hit({ partner: key, left: left - 1 });
      },
      async relay({ flow }, hops: number): Promise<number> {
        return hops === 0 ? 0 : 1 + (await flow.call(player, `link-${hops}`).relay(hops - 1));
      },
      hits: ({ state }) => state.hits,
    },
  });
  const players = mesh.agents.host(player);
  return {
    hit: (key, ball) => players.get(key).hit(ball),
    hits: (key) => players.get(key).hits(),
    relay: (hops) => players.get('first').relay(hops),
  };
}
