/** What an operator and the limits of a large mesh leave behind, for a node of d0f56c56 or later. Keys are tags. */
import assert from 'node:assert/strict';
import { hourMs, longWait, type Node, until } from './contents.ts';

/** Its state is large enough to be saved as patches. */
const basketOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'basket',
    deleteAfterIdleMs: hourMs,
    state: { count: 0, text: 'x'.repeat(10_000) },
    actions: {
      add: ({ state }) => ++state.count,
      fail: () => Promise.reject(new quorate.NonRetryableError('Declined.')),
    },
  });

const visitOf = ({ quorate }: Node) =>
  quorate.defineAgent({
    name: 'visit',
    idleMs: 100,
    deleteAfterIdleMs: 2_000,
    state: { count: 0 },
    actions: { add: ({ state }) => ++state.count },
  });

const budgetOf = ({ mesh }: Node) =>
  mesh.infrastructure.rateLimiter({ id: 'budget', total: 100, per: 'month', strict: true });
const rateOf = ({ mesh }: Node) =>
  mesh.infrastructure.rateLimiter({ id: 'rate', requestsPerSecond: 0.001, burst: 10, strict: true });
const sizeOf = ({ mesh }: Node, tag: string) =>
  mesh.variables.choice(`size-${tag}`, { choices: ['small', 'large'], default: 'small', learn: true });

const keysOf = ({ mesh }: Node, kind: string) => Array.fromAsync(mesh.agents.all(kind), ({ key }) => key);
const limited = { code: 'RATE_LIMITED' };

async function hostOperated(node: Node): Promise<void> {
  node.mesh.agents.host(basketOf(node));
  node.mesh.agents.host(visitOf(node));
}

/** Leaves an expired agent, an idle and a paused one, a failed run, a brake, and a used budget and rate. */
async function operate(node: Node, tag: string): Promise<void> {
  const { agents } = node.mesh;
  await agents.get(visitOf(node), tag).add(undefined, longWait);
  await until(async () => (await keysOf(node, 'visit')).length === 0);
  await agents.get(basketOf(node), `${tag}-idle`).add(undefined, longWait);
  const basket = agents.get(basketOf(node), tag);
  for (const _ of 'abc') await basket.add(undefined, longWait);
  await assert.rejects(basket.fail(undefined, longWait));
  await agents.pause({ id: `basket/${tag}` }, { by: 'ada', reason: tag });
  await basket.add.start(undefined, { idempotencyKey: 'held', ...longWait });
  await sizeOf(node, tag).pin('large', longWait);
  await rateOf(node).acquire({ key: tag, tokens: 9, ...longWait });
  await budgetOf(node).acquire({ key: tag, tokens: 70, ...longWait });
}

async function checkOperated(node: Node, tag: string): Promise<void> {
  const { agents, operationsLog, workflows } = node.mesh;
  const id = `basket/${tag}`;
  const logged = await Array.fromAsync(operationsLog.list({ target: id }), ({ by, reason }) => [by, reason]);
  assert.deepEqual(logged, [['ada', tag]]);
  assert.equal((await workflows.select(`state=failed agent=${id}`).count()).total, 1);
  assert.ok((await Array.fromAsync(agents.paused())).some((pause) => pause.id === id));
  await agents.unpause({ id });
  assert.equal(await agents.get(basketOf(node), tag).add.attach('held').result(longWait), 4);
  assert.equal(await agents.get(visitOf(node), tag).add(undefined, longWait), 1);
  assert.ok((await keysOf(node, 'basket')).includes(`${tag}-idle`));
  const size = sizeOf(node, tag);
  await until(async () => (await size.trial()).probability === 1);
  assert.equal((await size.trial()).value, 'large');
  await assert.rejects(rateOf(node).acquire({ key: tag, tokens: 2 }), limited);
  await assert.rejects(budgetOf(node).acquire({ key: tag, tokens: 31 }), limited);
}

/** Shortens the period, which must reach the agents that the release has stored. */
async function expireBaskets(node: Node): Promise<void> {
  node.mesh.agents.host(basketOf(node), { deleteAfterIdleMs: 1_000, replace: true });
  await until(async () => (await keysOf(node, 'basket')).every((key) => !key.endsWith('-idle')));
}

export const operatedSteps = { hostOperated, operate, checkOperated, expireBaskets };
