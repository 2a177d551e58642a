// A custom strategy: among the agents that match, take the cheapest that is good enough.
import { type AgentRecord, createMesh } from 'quorate';

await using mesh = await createMesh();

const models = [
  { id: 'large', price: 15, quality: 0.95 },
  { id: 'medium', price: 3, quality: 0.85 },
  { id: 'small', price: 0.2, quality: 0.6 },
];
for (const { id, price, quality } of models) {
  await mesh.registry.register(id, (prompt: string) => `${id} answers: ${prompt.length} characters read`, {
    capabilities: ['summarise'],
    kind: 'model',
    custom: { price, quality },
  });
}

// The candidates are healthy, reachable and match the criteria. The list is sorted by id and never empty.
const price = (agent: AgentRecord): number => Number(agent.custom['price']);
const cheapest = (candidates: readonly AgentRecord[]): AgentRecord =>
  candidates.reduce((best, agent) => (price(agent) < price(best) ? agent : best));

const goodEnough = { capabilities: 'summarise', custom: { quality: { gte: 0.8 } } };
console.log(`chosen: ${mesh.registry.resolve(goodEnough, { strategy: cheapest })?.id}`);

// Calls accept the same strategy. If the chosen agent is unreachable, the call is retried with the next best.
console.log(await mesh.call(goodEnough, 'A long story about a mesh.', { resolve: { strategy: cheapest } }));

// A strategy can also use what the mesh knows about each agent, such as its distance and load.
const nearAndCheap = mesh.registry.resolve(
  { kind: 'model' },
  {
    strategy: (candidates, { rttMs, pendingCalls }) => {
      const cost = (agent: AgentRecord): number =>
        price(agent) + (rttMs(agent.node) ?? 100) / 10 + pendingCalls(agent.id);
      return candidates.toSorted((a, b) => cost(a) - cost(b))[0];
    },
  },
);
console.log(`near and cheap: ${nearAndCheap?.id}`);
