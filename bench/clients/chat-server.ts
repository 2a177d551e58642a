/** A node with chats, whose model writes `words` words, one every 10 ms. It tells its parent the tokens of two users. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import type { LanguageModel } from 'ai';
import { defineChat } from '../../src/ai-sdk.ts';
import { serveClients } from '../../src/http.ts';
import { createMesh } from '../../src/index.ts';
import { limits } from '../../templates/chat/limits.ts';

const words = Number(process.argv[2]);

async function* answer(): AsyncGenerator<object, void> {
  yield { type: 'text-start', id: 'text' };
  const began = performance.now();
  for (let at = 1; at <= words; at++) {
    // A provider goes on writing while this process is busy.
    const leftMs = began + 10 * at - performance.now();
    if (leftMs > 0) await setTimeout(leftMs);
    yield { type: 'text-delta', id: 'text', delta: ' word' };
  }
  yield { type: 'text-end', id: 'text' };
  const usage = { inputTokens: { total: 1 }, outputTokens: { total: words } };
  yield { type: 'finish', finishReason: { unified: 'stop' }, usage };
}

/** The SDK's mock would keep every prompt. */
const model = {
  ...{ specificationVersion: 'v4', provider: 'bench', modelId: 'words', supportedUrls: {} },
  doStream: async () => ({ stream: ReadableStream.from(answer()) }),
} as unknown as LanguageModel;

const mesh = await createMesh();
mesh.agents.host(defineChat({ name: 'chat', settings: () => ({ model }) }));
const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
serveClients(mesh, { server });

const grantOf = (subject: string) => ({ subject, agents: [{ prefix: `chat/${subject}/` }] });
process.send?.({
  url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
  // She asks more often than a person could, to keep the run short.
  quiet: await mesh.access.grant({ ...grantOf('quiet'), limits: { ...limits, requestsPerSecond: 1_000 } }),
  noisy: await mesh.access.grant({ ...grantOf('noisy'), limits }),
});
process.on('disconnect', () => process.exit());
