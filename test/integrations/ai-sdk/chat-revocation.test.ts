import { expect, it } from 'vitest';
import { chatAgent } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { says, scripted } from './scripted.ts';

it("a revoked user's accepted message stays in the history of a chatAgent", async () => {
  await using mesh = await createMesh();
  const revoked = Promise.withResolvers<void>();
  const chats = chatAgent(mesh, 'chat', () => revoked.promise.then(() => ({ model: scripted(() => says('ok')) })));
  for (const id of ['one', 'two']) {
    const body = JSON.stringify({ message: { id, role: 'user', parts: [{ type: 'text', text: id }] } });
    await mesh.call('chat/ada', { body, key: id }, { method: 'submit', subject: 'ada' });
  }
  await mesh.access.revoke({ subject: 'ada' });
  revoked.resolve();
  await (await chats.send('ada', 'three')).result();
  const asked = (await chats.messages('ada')).filter(({ role }) => role === 'user');
  expect(asked.map(({ parts }) => parts[0])).toMatchObject([{ text: 'one' }, { text: 'two' }, { text: 'three' }]);
});
