/** A chat that a release has left in the middle of a turn. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { tool } from 'ai';
import { expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { chatsOf, defineChat, stepOf } from '../../../src/ai-sdk.ts';
import { createMesh } from '../../../src/index.ts';
import { shown } from '../../integrations/ai-sdk/chat-world.ts';
import { says, scripted } from '../../integrations/ai-sdk/scripted.ts';
import { directory, quiet } from '../../mesh/mesh-nodes.ts';
import { nextMessage } from '../../next-message.ts';
import { releasedPackage, releases } from '../releases.ts';

const withChats = releases.slice(releases.indexOf('ca58568b'));

it.each(withChats)(
  'of %s finishes under defineChat, with new state and hooks',
  { timeout: 900_000 },
  async (release) => {
    const dataDir = await directory();
    const child = fork(join(import.meta.dirname, 'chat-process.ts'), [await releasedPackage(release), dataDir], {
      execArgv: [],
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const left = (await nextMessage(child)) as { key: string; run: string };
    child.kill('SIGKILL');
    await once(child, 'exit');

    const book = tool({
      inputSchema: z.object({ city: z.string() }),
      execute: ({ city }, options) => `${city} ${stepOf(options)?.key}`,
    });
    const chat = defineChat({
      name: 'chat',
      files: 'data-urls',
      state: { tokens: 0 },
      settings: () => ({ model: scripted(() => says('Done.')), tools: { book } }),
      beforeTurn: ({ flow }) => flow.step('new', () => undefined),
      afterTurn({ state }, { usage }) {
        state.tokens += usage.totalTokens;
      },
      queries: { tokens: ({ state }) => state.tokens },
    });
    await using mesh = await createMesh({
      mode: 'cluster',
      dataDir,
      discover: false,
      coordination: { validators: ['self'] },
      logger: quiet,
    });
    const ada = mesh.agents.host(chat).get('ada');
    await mesh.workflows.get(left.run).result();
    const [photo, ...rest] = await chatsOf(mesh, chat).messages('ada');
    expect(photo?.parts).toMatchObject([{ url: 'data:image/png;base64,AAAA' }]);
    expect(rest.map(shown)).toEqual([
      'Nice.',
      'Book',
      `[old BERN][Oslo ${left.key}][old ROME]Done.`,
      'Thanks',
      'Done.',
    ]);
    expect(await ada.tokens()).toBe(20);
  },
);
