/** The application of the demo: an editor and many translators. None of its code deals with crashes or with sleep. */
import { defineAgent, type Mesh } from '../../../index.ts';
import type { Services } from './services.ts';

export type Translator = ReturnType<typeof translatorWith>;
export type Editor = typeof editor;

const translatorWith = (services: Services) =>
  defineAgent({
    name: 'translator',
    capabilities: ['translate'],
    state: { language: '' },
    metadata: ({ language }) => ({ language }),
    bid: ({ id, flow }) => flow.step('estimate', () => services.estimate(id)),
    vote: ({ id, flow }) => flow.step('judge', ({ signal }) => services.judge(id, signal)),
    actions: {
      learn({ state }, language: string) {
        state.language = language;
      },
      async practise({ id, flow }) {
        const temperature = flow.variable<number>('temperature');
        const trial = await temperature.trial();
        await temperature.rate(trial.id, await flow.step('try', () => services.score(id, trial.value)));
      },
      async deliver({ id, flow }, team: readonly string[]) {
        await flow.step('translate', () => services.translate(id));
        await flow.arrive('translated', { participants: team });
        await flow.step('publish', () => services.publish(id));
      },
    },
    clients: ['learn', 'practise', 'deliver'],
    idleMs: 500,
  });

const editor = defineAgent({
  name: 'editor',
  state: { team: [] as string[] },
  actions: {
    async recruit({ state, flow }, language: string) {
      const found = await flow.find({ capabilities: 'translate', custom: { language } });
      state.team = found.map(({ id }) => id);
      return state.team;
    },
    async sell({ state, flow }, resource: string) {
      const terms = { bidders: state.team, resource, mechanism: 'sealedBidSecondPrice', bidMs: 60_000 } as const;
      const { winner, price } = await flow.auction('sale', terms);
      return { winner: winner?.agent, price };
    },
    async decide({ state, flow }, proposal: string) {
      const { outcome } = await flow.propose('plan', { participants: state.team, proposal, rule: 'unanimous' });
      return outcome;
    },
    temperature: ({ flow }) => flow.variable<number>('temperature').get(),
  },
  queries: {
    translators: async ({ agents }) => (await agents.kinds()).find(({ kind }) => kind === 'translator'),
  },
  clients: ['translators', 'recruit', 'sell', 'decide', 'temperature'],
});

export function hostTeam(mesh: Mesh, services: Services): void {
  mesh.variables.float('temperature', { min: 0, max: 2, default: 1.8, learn: true });
  mesh.agents.host(translatorWith(services));
  mesh.agents.host(editor);
}
