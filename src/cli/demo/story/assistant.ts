/** The application of the demo: a travel assistant for each user. None of its code deals with crashes. */
import { durable, type Mesh } from '../../../index.ts';
import type { Services } from './services.ts';

export interface Profile {
  home: string;
  trips: string[];
}

export type Assistant = ReturnType<typeof defineAssistant>;

export function defineAssistant(mesh: Mesh, services: Services) {
  const initialState: Profile = { home: '', trips: [] };
  return mesh.agents.define(
    'assistant',
    ({ id, state, streams }) => ({
      profile: (): Profile => ({ home: state.home, trips: state.trips }),
      setHome: durable((_flow, home: string) => {
        state.home = home;
      }),
      book: durable(async (flow, city: string) => {
        const price = await flow.step('reserve', () => services.reserve(id));
        await flow.approve('pay', `Pay ${price} for the train to ${city}?`);
        await flow.step('charge', () => services.charge(id));
        await flow.step('answer', ({ signal }) => streams.get<string>(city).pipeFrom(services.model(id, signal)), {
          retries: 2,
          backoffMs: 10,
        });
        state.trips.push(city);
      }),
    }),
    { idleMs: 30_000, initialState },
  );
}
