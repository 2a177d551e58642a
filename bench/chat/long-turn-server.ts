/** A replica of the long turn: a validator that hosts chats. Without a mesh, it runs the AI SDK's loop alone. */
import { randomBytes } from 'node:crypto';
import {
  createUIMessageStreamResponse,
  isStepCount,
  type LanguageModel,
  streamText,
  tool,
  toUIMessageStream,
} from 'ai';
import * as z from 'zod';
import { chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { createMesh, type MeshOptions } from '../../src/index.ts';
import { machineNow } from './paced-model.ts';

/** As JSON, the order for a turn is the text of its question. */
export interface Task {
  readonly key: string;
  readonly steps: number;
  readonly compacts: boolean;
  /** The process that has begun the turn never answers this call. */
  readonly hangsAt?: number | undefined;
}

export type Order =
  { readonly begin: Task } | { readonly read: string; readonly outputs: number } | { readonly check: string };

/** A call of the model, with the time and what the main thread has used of the processor until then. */
export interface ModelCall {
  readonly step: number;
  readonly at: number;
  readonly cpuMs: number;
}

export type News = ModelCall | { readonly id: number; readonly reply: number };

const outputBytes = 4_000;
const tokensPerMessage = 550;
const compactAtTokens = 150_000;

const textOf = (length: number): string => randomBytes(length).toString('base64url').slice(0, length);
const tools = { read: tool({ inputSchema: z.object({ path: z.string() }), execute: () => textOf(outputBytes) }) };

function* answer(step: number, isLast: boolean, messages: number): Generator<object, void> {
  yield { type: 'text-start', id: 'text' };
  for (let n = 0; n < 5; n++) yield { type: 'text-delta', id: 'text', delta: textOf(40) };
  yield { type: 'text-end', id: 'text' };
  if (!isLast)
    yield { type: 'tool-call', toolCallId: `call-${step}`, toolName: 'read', input: `{"path":"${step}.ts"}` };
  const usage = { inputTokens: { total: messages * tokensPerMessage }, outputTokens: { total: 70 } };
  yield { type: 'finish', finishReason: { unified: isLast ? 'stop' : 'tool-calls' }, usage };
}

function settingsOf({ steps, hangsAt }: Task) {
  let [step, hasBegunHere] = [0, false];
  const model = {
    ...{ specificationVersion: 'v4', provider: 'bench', modelId: 'instant', supportedUrls: {} },
    async doStream({ prompt }: { readonly prompt: readonly unknown[] }) {
      hasBegunHere ||= step === 0;
      const { user, system } = process.threadCpuUsage();
      process.send?.({ step, at: machineNow(), cpuMs: (user + system) / 1_000 });
      if (step === hangsAt && hasBegunHere) await new Promise(() => {});
      return { stream: ReadableStream.from(answer(step, step === steps, prompt.length)) };
    },
  } as unknown as LanguageModel;
  function prepareStep({ stepNumber }: { readonly stepNumber: number }): undefined {
    step = stepNumber;
  }
  return { model, tools, prepareStep, stopWhen: isStepCount(steps + 1) };
}

const chat = defineChat({
  name: 'coder',
  state: { filesRead: 0 },
  overlap: 'steer',
  settings: (_, { text }) => settingsOf(JSON.parse(text)),
  async beforeStep({ flow, state }, step) {
    state.filesRead += step.toolResults.length;
    if (step.contextTokens > compactAtTokens && JSON.parse(step.text).compacts)
      step.compact(await flow.step('summary', () => textOf(outputBytes)));
  },
});

const options: MeshOptions | undefined = JSON.parse(process.argv[2] ?? '').mesh;
const mesh = options && (await createMesh(options));
mesh?.agents.host(chat);
const chats = mesh && chatsOf(mesh, chat);

/** Reads an answer until it has so many outputs of tools, or to its end. Returns the time then. */
async function read({ body }: Response, outputs: number): Promise<number> {
  let left = outputs;
  for await (const bytes of body ?? []) {
    const event = Buffer.from(bytes).toString();
    if (event.startsWith('data: {"type":"error"')) throw new Error(`A turn has failed: ${event}`);
    if (event.startsWith('data: {"type":"tool-output-available"') && --left === 0) break;
  }
  return machineNow();
}

async function obey(order: Order): Promise<number> {
  if ('read' in order)
    return read((await chats?.respond(order.read, new Request('http://localhost/'))) as Response, order.outputs);
  if ('check' in order) {
    const parts = (await chats?.messages(order.check))?.at(-1)?.parts ?? [];
    return parts.filter((part) => 'output' in part && `${part.output}`.length === outputBytes).length;
  }
  if (chats !== undefined) return chats.send(order.begin.key, JSON.stringify(order.begin)).then(machineNow);
  const { stream } = streamText({ ...settingsOf(order.begin), prompt: 'Go on' });
  return read(createUIMessageStreamResponse({ stream: toUIMessageStream({ stream }) }), -1);
}

process.on('message', async ([id, order]: [number, Order]) => process.send?.({ id, reply: await obey(order) }));
process.on('disconnect', () => process.exit());
process.send?.({ id: 0, reply: 0 });
