/** The application of runbook.test.ts. It has no action that repairs, and no limit that would end a runaway. */
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type AgentDefinition, defineAgent, type Mesh } from 'quorate';

/** The provider of payments is a folder. It fails while that has the file `down`, and lists its work in `charged`. */
const ofProvider = (file: string): string => join(process.env['PROVIDER'] as string, file);

export const payment = defineAgent({
  name: 'payment',
  retryMessages: { retries: 0 },
  actions: {
    async charge({ flow, key }, cents: number) {
      const ask = (): void => {
        if (existsSync(ofProvider('down'))) throw new Error(`503 from the provider for order ${key}`);
        if (cents > 100_000) throw new Error('The card was declined');
        appendFileSync(ofProvider('charged'), `${key}\n`);
      };
      await flow.step('ask the provider', ask, { retries: 0 });
    },
  },
});

export const order = defineAgent({
  name: 'order',
  state: { customer: '', cents: 0 },
  actions: {
    place({ state }, placed: { customer: string; cents: number }) {
      Object.assign(state, placed);
    },
    pay({ state, send, key }) {
      send(payment, key).charge(state.cents);
    },
    ship: ({ flow }) => flow.sleep(86_400_000),
  },
  queries: { cents: ({ state }) => state.cents },
});

export const bot = defineAgent({
  name: 'bot',
  actions: {
    async hear({ flow, send, key }) {
      await flow.step('ask the model', () => pause(300));
      for (const other of ['ada', 'bo', 'cy']) if (other !== key) send(bot, other).hear();
    },
  },
});

export default function load(mesh: Mesh): void {
  for (const definition of [payment, order, bot] as AgentDefinition[]) mesh.agents.host(definition);
}
