/**
 * One run of the paced load, in a process of its own. It serves the answers, and reads them too unless they go over a
 * socket. With three validators, the other two are this program as well.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createUIMessageStreamResponse, streamText, toUIMessageStream } from 'ai';
import { chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { serveClients } from '../../src/http.ts';
import { createMesh, type MeshOptions } from '../../src/index.ts';
import { question } from './model.ts';
import { type Load, readAnswers } from './paced-load.ts';
import { pacedModel } from './paced-model.ts';

export interface ServerConfig {
  /** Without it, the AI SDK answers alone, and stores nothing. */
  readonly mesh?: MeshOptions;
  readonly onlyValidates?: boolean;
}

export interface Usage {
  readonly cpuUs: number;
  readonly modelCalls: number;
}

export interface Entrance {
  readonly url: string;
  readonly tokens: readonly string[];
}

const config: ServerConfig = JSON.parse(process.argv[2] ?? '');
const pace = { tokens: 0, gapMs: 0 };
let modelCalls = 0;
const model = pacedModel(pace, () => void modelCalls++);
const mesh = config.mesh && (await createMesh(config.mesh));
const chat = defineChat({ name: 'chat', settings: () => ({ model }) });
if (!config.onlyValidates) mesh?.agents.host(chat);
const chats = mesh && chatsOf(mesh, chat);

async function ask(key: string, onText: (text: string) => void): Promise<void> {
  const body = JSON.stringify({ message: question() });
  const response =
    (await chats?.respond(key, new Request('http://localhost/', { method: 'POST', body }))) ??
    createUIMessageStreamResponse({
      stream: toUIMessageStream({ stream: streamText({ model, prompt: 'Go on' }).stream }),
    });
  for await (const bytes of response.body ?? []) onText(Buffer.from(bytes).toString());
}

const orders = {
  pace: (load: Load) => Object.assign(pace, load),
  read: (load: Load) => readAnswers(load, (user, onText) => ask(`${load.name}-${user}`, onText)),
  usage(): Usage {
    const { user, system } = process.cpuUsage();
    return { cpuUs: user + system, modelCalls };
  },
  async listen({ users }: Load): Promise<Entrance> {
    if (mesh === undefined) throw new Error('Only a mesh serves clients.');
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    serveClients(mesh, { server });
    const grant = (_: unknown, user: number) =>
      mesh.access.grant({ subject: `${user}`, agents: [{ prefix: 'chat/' }] });
    const tokens = await Promise.all(Array.from({ length: users }, grant));
    return { url: `ws://127.0.0.1:${(server.address() as AddressInfo).port}`, tokens };
  },
};
export type Orders = typeof orders;

process.on('message', async ([name, load]: [keyof Orders, Load]) => process.send?.(await orders[name](load)));
process.on('disconnect', () => process.exit());
process.send?.('ready');
