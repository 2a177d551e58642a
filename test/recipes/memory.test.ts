import MiniSearch from 'minisearch';
import { expect, it, onTestFinished, vi } from 'vitest';
import { chatsOf } from '../../src/ai-sdk.ts';
import type { Mesh } from '../../src/index.ts';
import { never, shown, textsIn } from '../integrations/ai-sdk/chat-world.ts';
import { until } from '../integrations/ai-sdk/page.ts';
import { calls, says, scripted } from '../integrations/ai-sdk/scripted.ts';
import { fromSources, hosting } from './hosts.ts';

const { chatWith, memory } = await fromSources(() => import('../../examples/recipes/memory.ts'));

it('a note is kept once through the loss of its host, and only the chats of its user recall it', async () => {
  const note = 'Ada drinks green tea';
  let answers = 0;
  const model = scripted((turn, prompt) => {
    if (turn > 0) return ++answers === 1 ? never() : says('ok');
    return textsIn(prompt)[0] === note ? calls(['remember', { note }]) : calls(['recall', { words: 'drink' }]);
  });
  const chat = chatWith(model);
  const { sim, mesh, loseHost } = await hosting([memory, chat]);
  const chats = chatsOf(mesh, chat);
  const told = await chats.send('ada/1', note);
  await until(sim, () => answers === 1);
  loseHost();
  expect(await told.result()).toMatchObject({ type: 'finish' });

  async function ask(key: string): Promise<string> {
    await (await chats.send(key, 'What do I drink?')).result();
    return shown((await chats.messages(key))[1]!);
  }
  expect([await ask('ada/2'), await ask('bob/1')]).toEqual([`[${note}]ok`, '[]ok']);
});

it('a note is indexed once on each host, however many searches run at once', async () => {
  const added = vi.spyOn(MiniSearch.prototype, 'add');
  onTestFinished(() => added.mockRestore());
  const { mesh, host, loseHost } = await hosting([memory], { replay: false }); // Each replay builds an index.
  const ada = mesh.agents.get(memory, 'ada');
  const notes = Array.from({ length: 40 }, (_, room) => `Booked room ${room}`);
  await Promise.all(notes.map((note) => ada.remember({ note })));
  const search = (at: Mesh) =>
    Promise.all(['7', '39', 'tea'].map((words) => at.agents.get(memory, 'ada').recall(words)));
  const found = [['Booked room 7'], ['Booked room 39'], []];
  expect([await search(host), await search(mesh)]).toEqual([found, found]);
  expect(added).toHaveBeenCalledTimes(40);

  loseHost();
  expect(await search(mesh)).toEqual(found);
  await ada.remember({ note: 'Likes tea' });
  expect(await ada.recall('tea')).toEqual(['Likes tea']);
  expect(added).toHaveBeenCalledTimes(81);
});
