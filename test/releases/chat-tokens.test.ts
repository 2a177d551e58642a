/** Hosts, gateways and pages of the last release and of today, in each combination. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { UIMessageChunk } from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { expect, it, onTestFinished, vi } from 'vitest';
import { defineChat } from '../../src/ai-sdk.ts';
import { connect } from '../../src/client.ts';
import { serveClients } from '../../src/http.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { chatTransport } from '../../src/react.ts';
import { partsOf, says } from '../integrations/ai-sdk/scripted.ts';
import { directory, quiet } from '../mesh/mesh-nodes.ts';
import { lastRelease, releasedPackage } from './releases.ts';

const today = { connect, serveClients, createMesh, chatTransport };

it('brings each token to a page once, while the model is still writing', { timeout: 900_000 }, async () => {
  const folder = await releasedPackage(lastRelease);
  const load = (name: string) => import(pathToFileURL(join(folder, `dist/${name}.js`)).href);
  const entries = await Promise.all(['index', 'ai-sdk', 'client', 'http', 'react'].map(load));
  const earlier: typeof today & { chatAgent(mesh: Mesh, kind: string, settings: () => object): unknown } =
    Object.assign({}, ...entries);
  let shown = Promise.withResolvers<void>();
  async function* parts() {
    for (const part of partsOf(says('one two three'))) {
      shown = Promise.withResolvers();
      yield part;
      if (part.type === 'text-delta') await shown.promise;
    }
  }
  const model = new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(parts()) }) });
  async function serve(release: typeof today, mesh: Mesh): Promise<string> {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    release.serveClients(mesh, { server });
    return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
  const common = { mode: 'cluster', discover: false, logger: quiet } as const;
  await using old = await earlier.createMesh({
    ...common,
    dataDir: await directory(),
    coordination: { validators: ['self'] },
  });
  await using current = await createMesh({ ...common, bootstrap: old.status().addresses });
  earlier.chatAgent(old, 'old', () => ({ model }));
  current.agents.host(defineChat({ name: 'new', settings: () => ({ model }) }));
  const urls = [await serve(earlier, old), await serve(today, current)];
  await vi.waitUntil(() => old.agents.messagingFor('new/ada') && current.agents.messagingFor('old/ada'), 60_000);
  const token = await old.access.grant({ subject: 'ada', agents: ['old/ada', 'new/ada'] });

  for (const [url, page] of urls.flatMap((one) => [earlier, today].map((release) => [one, release] as const))) {
    using client = page.connect(url, { token });
    for (const kind of ['old', 'new']) {
      const messages = [{ id: crypto.randomUUID(), role: 'user', parts: says('Count') }];
      const chunks: ReadableStream<UIMessageChunk> = await page
        .chatTransport(client, kind, 'ada')
        .sendMessages({ messages });
      const seen: string[] = [];
      for await (const chunk of chunks) {
        seen.push(chunk.type === 'text-delta' ? chunk.delta : `<${chunk.type}>`);
        if (chunk.type === 'text-delta') shown.resolve();
      }
      expect(seen.join('')).toBe('<start><start-step><text-start>one two three<text-end><finish-step><finish>');
    }
  }
});
