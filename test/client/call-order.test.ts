import { setImmediate } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { type AccessGrant, defineAgent } from '../../src/index.ts';
import { pollUntil } from '../mesh/poll.ts';
import { grant, plain, served } from './served.ts';

const draft = defineAgent({
  name: 'draft',
  state: { edits: [] as number[] },
  actions: {
    async edit({ state, flow }, number: number) {
      await flow.step('think', () => setImmediate());
      state.edits.push(number);
    },
  },
  queries: { edits: ({ state }) => state.edits },
  clients: ['edit', 'edits'],
});

const numbers = Array.from({ length: 33 }, (_, number) => number);

async function scene(limits: NonNullable<AccessGrant['limits']>) {
  const { mesh, url, cut } = await served();
  mesh.agents.host(draft);
  const client = connect(url, { token: await grant(mesh, { limits }) });
  onTestFinished(() => client.close());
  const agent = client.agents.get<typeof draft>('draft', 'ada');
  await agent.edits();
  const edit = (number: number): Promise<unknown> => (number % 5 === 0 ? agent.edit.start(number) : agent.edit(number));
  return { client, agent, edit, cut };
}

it('sends the calls that a cut has lost before those that were made during it', async () => {
  const { client, agent, edit, cut } = await scene({});
  cut();
  const lost = numbers.slice(0, 15).map(edit);
  while (client.status === 'connected') await setImmediate();
  await Promise.all([...lost, ...numbers.slice(15).map(edit)]);
  expect(await agent.edits()).toEqual(numbers);
});

it.each([{ openRequests: 3 }, { requestsPerSecond: 3 }])('keeps the order of a burst above %o', async (limits) => {
  const { agent, edit } = await scene(limits);
  await Promise.all(numbers.map(edit));
  expect(await agent.edits()).toEqual(numbers);
});

it('refuses a call whose predecessor has not come, also if another subject has used that key', async () => {
  const { mesh, url, token } = await served();
  mesh.agents.host(draft);
  const [ada, bo] = await Promise.all([plain(url, token), plain(url, await grant(mesh, { subject: 'bo' }))]);
  const edit = async ({ ask, frames }: typeof ada, id: number, key: string, after?: string) => {
    ask(id, 'agents/call', { agent: 'draft/ada', method: 'edit', message: id, key, after });
    await pollUntil(() => frames.some((frame) => frame.id === id));
    return frames.find((frame) => frame.id === id);
  };
  await edit(bo, 1, 'a');
  expect(await edit(ada, 2, 'b', 'edit a')).toMatchObject({
    error: { code: 'NOT_DELIVERED', data: { reason: 'out-of-turn' } },
  });
  await edit(ada, 3, 'a');
  await edit(ada, 4, 'b', 'edit a');
  expect(await mesh.agents.get(draft, 'ada').edits()).toEqual([1, 3, 4]);
});
