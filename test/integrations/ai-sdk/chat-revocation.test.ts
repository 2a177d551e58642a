import { expect, it, vi } from 'vitest';
import { chatAgent } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { says, scripted } from './scripted.ts';

it.each([
  [undefined, ['one', 'ok', 'two', 'three', 'ok', 'four', 'ok']],
  ['keep', ['one', 'ok', 'two', 'ok', 'three', 'ok', 'four', 'ok']],
] as const)("a chatAgent keeps a revoked user's queued message, with work: %s", async (work, texts) => {
  await using mesh = await createMesh();
  const [begun, revoked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const model = vi.fn(() => says('ok'));
  const chats = chatAgent(mesh, 'chat', async () => {
    begun.resolve();
    await revoked.promise;
    return { model: scripted(model) };
  });
  const submit = (id: string) => {
    const body = JSON.stringify({ message: { id, role: 'user', parts: [{ type: 'text', text: id }] } });
    return mesh.call('chat/ada', { body, key: id }, { method: 'submit', subject: 'ada' });
  };
  await submit('one');
  await submit('two');
  await begun.promise;
  await mesh.access.revoke({ subject: 'ada', ...(work && { work }) });
  await submit('three'); // She has signed in again.
  revoked.resolve();
  await (await chats.send('ada', 'four')).result();
  const parts = (await chats.messages('ada')).flatMap((message) => message.parts);
  expect(parts.flatMap((part) => (part.type === 'text' ? part.text : []))).toEqual(texts);
  expect(model).toHaveBeenCalledTimes(texts.length - 4);
});
