/**
 * A process that hosts the chats, and defines one workflow for each framework. A workflow sums up some documents, with one
 * streamed call for each.
 */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { ChatOpenAI } from '@langchain/openai';
import { Agent, OpenAIProvider, setTracingDisabled } from '@openai/agents';
import { streamText } from 'ai';
import * as aiSdk from '../../src/ai-sdk.ts';
import { createMesh } from '../../src/index.ts';
import { MeshSaver } from '../../src/langgraph.ts';
import * as openaiAgents from '../../src/openai-agents.ts';
import { chatsWith } from './chats.ts';
import { labelOf } from './log.ts';

const [meshName, baseURL, modelName] = process.argv.slice(2) as [string, string, string];
const apiKey = 'none';
/** Enough for a server that restarts on a busy machine. */
const maxRetries = 5;

const send = globalThis.fetch;
globalThis.fetch = async (input, init) => {
  const { origin } = new URL(input instanceof Request ? input.url : input);
  assert.equal(origin, new URL(baseURL).origin, `A framework asked for ${origin}. Only the model server may be asked.`);
  return send(input, init);
};
setTracingDisabled(true);
process.on('disconnect', () => process.exit());
const mesh = await createMesh({ mode: 'cluster', mesh: meshName, logLevel: 'error' });

const promptOf = (label: string, document: string): string => `${label} Sum up this text.\n\n${document}`;

/** Reads the pieces of an answer, and tells the parent of each. */
async function read(label: string, pieces: AsyncIterable<string>): Promise<string> {
  let text = '';
  for await (const piece of pieces) {
    text += piece;
    if (piece !== '') process.send?.(label);
  }
  return text;
}

const model = createOpenAICompatible({ name: 'local', baseURL, apiKey })(modelName);
for (const chat of Object.values(chatsWith(model, (label) => process.send?.(label)))) mesh.agents.host(chat);

mesh.workflows.define('ai-sdk', async (flow, documents: string[]) => {
  const answers: string[] = [];
  for (const [at, document] of documents.entries()) {
    const label = labelOf(flow.id, at + 1);
    const result = streamText(aiSdk.durable(flow, { model, prompt: promptOf(label, document), maxRetries }));
    answers.push(await read(label, result.textStream));
    assert.equal(await result.text, answers.at(-1));
  }
  return answers;
});

mesh.workflows.define('openai-agents', async (flow, documents: string[]) => {
  const modelProvider = new OpenAIProvider({ baseURL, apiKey, useResponses: false });
  const runner = openaiAgents.durable(flow, { modelProvider, tracingDisabled: true });
  const agent = new Agent({ name: 'Reader', model: modelName, modelSettings: { retry: { maxRetries } } });
  const answers: string[] = [];
  for (const [at, document] of documents.entries()) {
    const label = labelOf(flow.id, at + 1);
    const result = await runner.run(agent, promptOf(label, document), { stream: true });
    answers.push(await read(label, result.toTextStream()));
    await result.completed;
    assert.equal(result.finalOutput, answers.at(-1));
  }
  return answers;
});

const chat = new ChatOpenAI({
  model: modelName,
  apiKey,
  configuration: { baseURL },
  useResponsesApi: false,
  maxRetries,
});
const checkpointer = new MeshSaver(mesh);

mesh.workflows.define('langgraph', (flow, documents: string[]) => {
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('model', async ({ messages: { length: at } }) => {
      const label = labelOf(flow.id, at + 1);
      // With `streaming: true`, `invoke` would download a tokenizer to count the tokens. `stream` does not.
      const chunks = await chat.stream(promptOf(label, documents[at] ?? ''));
      const content = await read(
        label,
        Readable.from(chunks).map(({ text }) => text),
      );
      return { messages: [{ role: 'assistant', content }] };
    })
    .addEdge(START, 'model')
    .addConditionalEdges('model', ({ messages }) => (messages.length < documents.length ? 'model' : '__end__'))
    .compile({ checkpointer });
  const options = { configurable: { thread_id: flow.id }, durability: 'sync' } as const;
  return flow.step(
    'graph',
    async ({ key, signal }) => {
      const { messages } = await graph.invoke({ messages: [] }, { ...options, metadata: { run_id: key }, signal });
      return messages.map(({ text }) => text);
    },
    { retries: maxRetries },
  );
});

process.send?.('ready');
