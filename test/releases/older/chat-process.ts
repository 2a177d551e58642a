/** Leaves a chat in the middle of a turn. Its arguments are the folder of a release's package, and a data directory. */
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { tool } from 'ai';
import * as z from 'zod';
import type { Chats } from '../../../src/ai-sdk.ts';
import { calls, says, scripted } from '../../integrations/ai-sdk/scripted.ts';

const [folder = '', dataDir = ''] = process.argv.slice(2);
const load = (name: string) => import(pathToFileURL(join(folder, `dist/${name}.js`)).href);
const { createMesh }: typeof import('../../../src/index.ts') = await load('index');
const { stepOf }: typeof import('../../../src/ai-sdk.ts') = await load('ai-sdk');
const { chatAgent }: { chatAgent(mesh: unknown, kind: string, settings: () => object): Chats } = await load('ai-sdk');

const mesh = await createMesh({ mode: 'cluster', dataDir, discover: false, coordination: { validators: ['self'] } });
const hanging = Promise.withResolvers<unknown>();
const book = tool({
  inputSchema: z.object({ city: z.string().toUpperCase() }),
  execute: async ({ city }, options) =>
    city === 'OSLO' ? new Promise<string>(() => hanging.resolve(stepOf(options)?.key)) : `old ${city}`,
});
const answers = [
  says('Nice.'),
  calls(['book', { city: 'Bern' }]),
  calls(['book', { city: 'Oslo' }], ['book', { city: 'Rome' }]),
];
const chats = chatAgent(mesh, 'chat', () => ({ model: scripted((turn) => answers[turn]!), tools: { book } }));
const parts = [{ type: 'file', mediaType: 'image/png', url: 'data:image/png;base64,AAAA' }];
const body = JSON.stringify({ message: { id: 'q', role: 'user', parts } });
await (await chats.respond('ada', new Request('http://localhost', { method: 'POST', body }))).text();
const run = await chats.send('ada', 'Book');
const queued = await chats.send('ada', 'Thanks');
const key = await hanging.promise;
// Its id, two answers of the model, and two bookings.
while ((await run.status()).steps < 5) await setTimeout(10);
process.send?.({ key, run: queued.id });
