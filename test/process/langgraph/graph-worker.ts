/** Defines the workflow `turn`, which invokes a graph that asks before it ends. Its arguments are the name of the mesh and its addresses. */
import { Command, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt';
import { createMesh } from 'quorate';
import { MeshSaver } from 'quorate/langgraph';
import { add, model } from './model.ts';

const [name = '', ...bootstrap] = process.argv.slice(2);
const mesh = await createMesh({ mode: 'cluster', mesh: name, discover: false, bootstrap });
const graph = new StateGraph(MessagesAnnotation)
  .addNode('model', async ({ messages }) => ({ messages: [await model.invoke(messages)] }))
  .addNode('tools', new ToolNode([add]))
  .addNode('ask', ({ messages }) => ({ messages: [`${messages.at(-1)?.text}: ${interrupt('Right?')}`] }))
  .addEdge(START, 'model')
  .addConditionalEdges('model', toolsCondition, { tools: 'tools', __end__: 'ask' })
  .addEdge('tools', 'model')
  .compile({ checkpointer: new MeshSaver(mesh) });

mesh.workflows.define('turn', (flow, { text, resume }: { text?: string; resume?: string }) =>
  flow.step('graph', async ({ key, signal }) => {
    const config = { configurable: { thread_id: 't' }, metadata: { run_id: key }, durability: 'sync', signal } as const;
    const input = resume === undefined ? { messages: [text ?? ''] } : new Command({ resume });
    return (await graph.invoke(input as never, config)).messages.at(-1)?.text;
  }),
);
process.once('disconnect', () => process.exit());
