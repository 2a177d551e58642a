/** A shop that all users share, and chats that each has alone. */
import { onTestFinished } from 'vitest';
import { type AccessGrant, createMesh, defineAgent } from '../../src/index.ts';
import type { Transport } from './transports.ts';

export const shop = defineAgent({
  name: 'shop',
  state: { sold: [] as string[] },
  actions: {
    buy({ state, subject = 'server' }, _note?: string) {
      state.sold.push(subject);
      return `licence of ${subject}`;
    },
    refund: async ({ flow }) => (await flow.approve('refund')).by,
    post: (_, text: string) => text,
    review: () => 'staff only',
  },
  queries: { sold: ({ state }) => state.sold },
  clients: ['buy', 'refund', 'post', 'sold'],
  serverOnly: ['review'],
  sharedCalls: ['post'],
});

const chat = defineAgent({
  name: 'chat',
  state: { last: '' },
  actions: {
    async say({ state, lists, streams, flow }, text: string) {
      state.last = text;
      lists.get<string>('said').push(text);
      await flow.step('show', () => streams.get('answer').pipeFrom([text]));
      await flow.step('tell', () => streams.get('news').append(text));
    },
  },
  clients: ['say'],
});

const all = [{ prefix: '' }];
const written = [{ prefix: '', can: ['read', 'write'] }] as const;

export async function shopOver(transport: Transport) {
  const mesh = await createMesh();
  const served = await transport(mesh);
  onTestFinished(async () => {
    await served.stop();
    await mesh.stop();
  });
  mesh.workflows.define('report', (flow) => flow.approve('go'));
  const as = async (subject: string, more: Partial<AccessGrant> = {}) => {
    const data = { workflows: all, tasks: all, maps: written, streams: written, documents: all, counters: written };
    const ask = served.as(await mesh.access.grant({ subject, agents: all, ...data, ...more }));
    const call = (method: string, message?: string, agent = 'shop/main') =>
      ask('agents/call', { agent, method, message });
    const start = async (method: string, message?: string): Promise<string> =>
      (await call(`${method}.start`, message)).body.result;
    return { ask, call, start };
  };
  /** Approves a refund, once it asks. */
  const approve = async (id: string) => {
    const run = mesh.workflows.get(id);
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) return run.approve('refund', true);
  };
  const useOf = async (subject: string) => (await mesh.access.usage({ subject }))[0];
  return { mesh, as, approve, useOf, main: mesh.agents.host(shop).get('main'), chats: mesh.agents.host(chat) };
}
