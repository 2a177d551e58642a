/** A page loses its connection in the middle of an answer, and goes on through another node. */
import type { UIMessageChunk } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { expect, it, vi } from 'vitest';
import { defineChat } from '../../src/ai-sdk.ts';
import { connect } from '../../src/client.ts';
import { createMesh } from '../../src/index.ts';
import { Tail } from '../../src/integrations/ai-sdk/chat/tail.ts';
import { chatTransport } from '../../src/react.ts';
import { grant, serve } from '../client/served.ts';
import { partsOf, says } from '../integrations/ai-sdk/scripted.ts';
import { directory, quiet } from '../mesh/mesh-nodes.ts';
import { pollUntil } from '../mesh/poll.ts';

it('shows each token once, and gets them straight from the host again', async () => {
  const common = { mode: 'cluster', discover: false, logger: quiet } as const;
  await using host = await createMesh({
    ...common,
    dataDir: await directory(),
    coordination: { validators: ['self'] },
  });
  await using other = await createMesh({ ...common, bootstrap: host.status().addresses });
  const [first, second] = [await serve(host), await serve(other)];
  using tails = vi.spyOn(Tail.prototype, 'read');
  let [written, shown] = ['', ''];
  async function* writeUntil(isDone: () => boolean) {
    do {
      await pollUntil(() => shown === written);
      const delta = `${written.length} `;
      written += delta;
      yield { type: 'text-delta', id: 't', delta } as const;
    } while (!isDone());
  }
  async function* parts() {
    const frame = partsOf(says('x'));
    yield* frame.slice(0, 2);
    yield* writeUntil(() => tails.mock.calls.length > 0 && shown.length > 5);
    first.server.close();
    first.cut();
    yield* writeUntil(() => tails.mock.calls.length > 1);
    const before = shown.length;
    yield* writeUntil(() => shown.length > before + 10);
    yield* frame.slice(3);
  }
  const model = new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(parts()) }) });
  host.agents.host(defineChat({ name: 'chat', settings: () => ({ model }) }));
  using client = connect([first.url, second.url], { token: await grant(host) });
  const transport = chatTransport(client, 'chat', 'ada');
  const messages = [{ id: 'q', role: 'user', parts: says('Count') }];
  const chunks: ReadableStream<UIMessageChunk> = await transport.sendMessages({ messages });
  const others: string[] = [];
  for await (const chunk of chunks) {
    if (chunk.type === 'text-delta') shown += chunk.delta;
    else others.push(chunk.type);
  }
  expect([shown, others.join(' ')]).toEqual([written, 'start start-step text-start text-end finish-step finish']);
  expect(await transport.messages({ last: 1 })).toMatchObject([{ parts: [{}, { text: written }] }]);
});
