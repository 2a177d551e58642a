/** The recipe of docs/guide/chat-recipes.md in which thumbs pick the model. */
import { customProvider, isToolUIPart, tool, type UIMessage } from 'ai';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { connect } from '../../../src/client.ts';
import type { Mesh } from '../../../src/index.ts';
import { chatTransport } from '../../../src/react.ts';
import { served } from '../../client/served.ts';
import { withThumbs } from '../../docs/chat-recipes.ts';
import { chatWorld, never, refused, shown } from './chat-world.ts';
import { calls, says, scripted } from './scripted.ts';

const variableOn = (mesh: Mesh) =>
  mesh.variables.choice('model', { choices: ['small', 'large'], default: 'small', learn: true });

const providerOf = (answer: (model: string) => ReturnType<Parameters<typeof scripted>[0]>) =>
  customProvider({
    languageModels: { small: scripted(() => answer('small')), large: scripted(() => answer('large')) },
  });

const ticketOf = (message: UIMessage | undefined): string =>
  z.object({ ticket: z.string() }).parse(message?.metadata).ticket;

async function triedOn(mesh: Mesh) {
  const model = variableOn(mesh);
  await model.get();
  return model.explain().learnt?.choices.filter(({ trials, pending, failed }) => trials + pending + failed > 0);
}

it('an answer is one trial, through a crash and an approval', async () => {
  const asked = new Set<string>();
  const script = [never<never>, () => calls(['book', {}]), () => says('ok')];
  const provider = providerOf((model) => {
    asked.add(model);
    return script.shift()!();
  });
  const book = tool({ inputSchema: z.object({}), needsApproval: true, execute: () => 'booked' });
  const t = await chatWorld(withThumbs(provider, { book }), { replay: true });
  variableOn(t.mesh);
  await t.begin('a');
  await t.until(() => asked.size);
  await t.sim.advance(10_000);
  await t.crash();
  variableOn(t.mesh);
  await t.history();

  const waiting = (await t.chats.messages(t.key))[1]!;
  const parts = waiting.parts.map((part) =>
    isToolUIPart(part)
      ? { ...part, state: 'approval-responded', approval: { ...part.approval, approved: true } }
      : part,
  );
  await (await t.request('', { message: { ...waiting, parts }, messageId: waiting.id })).text();
  expect(await t.history()).toEqual(['a', '[booked]ok']);
  expect(ticketOf((await t.chats.messages(t.key))[1])).toBe(ticketOf(waiting));
  await t.mesh.variables.rate(ticketOf(waiting), 1);
  expect(await triedOn(t.mesh)).toMatchObject([...asked].map((value) => ({ value, trials: 1, pending: 0 })));
});

it('a model that throws counts as failed, and the chat moves to the one that users like', async () => {
  const provider = providerOf((model) => (model === 'small' ? Promise.reject(refused(401)) : says('ok')));
  const t = await chatWorld(withThumbs(provider));
  variableOn(t.mesh);
  let failed = 0;
  for (let turn = 0; turn < 20; turn++) {
    if ((await t.ask('a')).at(-1)?.type === 'error') failed += 1;
    else await t.mesh.variables.rate(ticketOf((await t.chats.messages(t.key)).at(-1)), 1);
  }
  expect(await triedOn(t.mesh)).toMatchObject([
    { value: 'large', failed: 0, pending: 0 },
    { value: 'small', failed, pending: 0 },
  ]);
  expect(failed).toBeLessThan(7);
});

it('the ticket reaches the page with the answer, and only that user can rate it', async () => {
  const { mesh, url } = await served();
  variableOn(mesh);
  mesh.agents.host(withThumbs(providerOf(says)));
  const grant = (subject: string) =>
    mesh.access.grant({
      subject,
      agents: [{ prefix: `chat/${subject}/` }],
      variables: [{ name: 'model', can: ['rate'] }],
    });
  using ada = connect(url, { token: await grant('ada') });
  using bob = connect(url, { token: await grant('bob') });
  const transport = chatTransport(ada, 'chat', 'ada/1');
  const messages: UIMessage[] = [{ id: 'q', role: 'user', parts: [{ type: 'text', text: 'a' }] }];
  const request = { messages, trigger: 'submit-message' };
  const chunks = await Array.fromAsync(await transport.sendMessages(request));
  const answer = (await transport.messages<UIMessage>())[1]!;
  const ticket = ticketOf(answer);
  expect(chunks).toContainEqual({ type: 'message-metadata', messageMetadata: { ticket } });

  await expect(bob.variable('model').rate(ticket, 0)).rejects.toMatchObject({ code: 'NOT_PERMITTED' });
  for (const thumb of [0, 1]) expect(await ada.variable('model').rate(ticket, thumb)).toEqual({ counted: true });
  const tried = await triedOn(mesh);
  expect(tried).toMatchObject([{ value: shown(answer), trials: 1, pending: 0 }]);
  expect(tried?.[0]?.mean).toBeGreaterThan(0.5);
});
