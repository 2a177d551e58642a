import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt';
import { add, model } from './model.ts';

const withTools = model.bindTools([add]);
const agent = new StateGraph(MessagesAnnotation)
  .addNode('model', async ({ messages }) => ({ messages: [await withTools.invoke(messages)] }))
  .addNode('tools', new ToolNode([add]))
  .addEdge(START, 'model')
  .addConditionalEdges('model', toolsCondition)
  .addEdge('tools', 'model')
  .compile();

const { messages } = await agent.invoke(
  { messages: [{ role: 'user', content: 'What is the sum of 3, 4 and 5? Add two numbers at a time.' }] },
  { recursionLimit: 10 },
);
console.log(messages.at(-1)?.text);
