import { expect, it, vi } from 'vitest';
import { chatsOf, defineChat } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { says, scripted } from './scripted.ts';

it.each([
  [undefined, ['one', 'ok', 'three', 'ok', 'four', 'ok']],
  ['keep', ['one', 'ok', 'two', 'ok', 'three', 'ok', 'four', 'ok']],
] as const)("a revocation cancels the user's queued question, unless it keeps her work: %s", async (work, texts) => {
  await using mesh = await createMesh();
  const [begun, revoked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const model = vi.fn(() => says('ok'));
  const chat = defineChat({
    name: 'chat',
    async settings() {
      begun.resolve();
      await revoked.promise;
      return { model: scripted(model) };
    },
  });
  mesh.agents.host(chat);
  const chats = chatsOf(mesh, chat);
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
  expect(model).toHaveBeenCalledTimes(texts.length / 2);
});
