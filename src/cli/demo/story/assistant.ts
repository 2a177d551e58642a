/** The application of the demo: a travel assistant for each user. None of its code deals with crashes. */
import { defineAgent } from '../../../index.ts';
import type { Services } from './services.ts';

export type Assistant = ReturnType<typeof assistantWith>;

export const assistantWith = (services: Services) =>
  defineAgent({
    name: 'assistant',
    state: { home: '', trips: [] as string[] },
    actions: {
      setHome({ state }, home: string) {
        state.home = home;
      },
      async book({ id, state, flow, streams }, city: string) {
        const price = await flow.step('reserve', () => services.reserve(id));
        await flow.approve('pay', `Pay ${price} for the train to ${city}?`);
        await flow.step('charge', () => services.charge(id));
        await flow.step('answer', ({ signal }) => streams.get<string>(city).pipeFrom(services.model(id, signal)), {
          retries: 2,
          backoffMs: 10,
        });
        state.trips.push(city);
      },
    },
    queries: { profile: ({ state }) => ({ home: state.home, trips: state.trips }) },
    clients: ['setHome', 'book', 'profile'],
  });
