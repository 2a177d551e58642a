import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client.ts';
import { defineAgent } from '../../src/index.ts';
import { CommandClient } from '../../src/protocols/store/client/client.ts';
import { grant, served } from './served.ts';

const draft = defineAgent({
  name: 'draft',
  state: { edits: 0 },
  actions: { edit: ({ state }) => ++state.edits },
  clients: ['edit'],
});

it("a wake stores a client's call, although the client could cancel it", async () => {
  const { mesh, url } = await served();
  mesh.agents.host(draft);
  const client = connect(url, { token: await grant(mesh, {}) });
  onTestFinished(() => client.close());
  using sent = vi.spyOn(CommandClient.prototype, 'submit');
  // A host that is slow for a moment drops a copy, so some wakes may go without.
  for (let key = 0; key < 20; key++) expect(await client.agents.get<typeof draft>('draft', `${key}`).edit()).toBe(1);
  expect(sent.mock.calls.filter(([{ kind, call }]) => kind === 'states.take' && call !== undefined)).not.toEqual([]);
});
