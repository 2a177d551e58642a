/** Whoever misspells an option of any call hears of it, and which one was probably meant. */
import * as v from 'valibot';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { isQuorateError } from '../../src/base/errors.ts';
import { createMesh } from '../../src/control/create-mesh.ts';
import type { Mesh } from '../../src/node/mesh.ts';
import { defineStateMachine } from '../../src/protocols/coordination/primitives/state-machines/define.ts';

const hits = defineStateMachine({
  name: 'hits',
  version: 1,
  initial: () => 0,
  apply: (state: number, by: number) => ({ state: state + by, result: state + by }),
  query: (state: number, _query: null) => state,
});

let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh({ coordination: { machines: [hits] } });
  await mesh.registry.register('agent', (message) => message, { capabilities: ['echo'] });
});
afterAll(() => mesh.stop());

/** Each call with an option that it has, spelt wrongly. As JavaScript has it: types would not let them pass. */
type Asked = (mesh: Mesh, wrong: never) => unknown;
const first = (items: AsyncIterable<unknown>): unknown => items[Symbol.asyncIterator]().next();
const terms = { id: 'auction', resource: 'gpu', mechanism: 'sealedBidFirstPrice', bidMs: 60_000 } as const;
const number = { min: 0, max: 1, default: 0 };

const calls: Readonly<Record<string, readonly [option: string, ask: Asked]>> = {
  call: ['timeoutMs', ({ call }, wrong) => call.call(mesh, 'agent', 1, wrong)],
  cast: ['timeoutMs', (mesh, wrong) => mesh.cast('agent', 1, wrong)],
  stream: ['timeoutMs', (mesh, wrong) => first(mesh.stream('agent', 1, wrong))],
  'method of a ref': ['timeoutMs', (mesh, wrong) => mesh.ref<{ a(message: number): number }>('agent').a(1, wrong)],
  'call, resolve': ['strategy', (mesh, resolve) => mesh.call({ capabilities: 'echo' }, 1, { resolve })],
  setAgentLimits: ['concurrency', (mesh, wrong) => mesh.setAgentLimits('agent', wrong)],
  'registry.register, metadata': ['capacity', ({ registry }, wrong) => registry.register('a', () => 1, wrong)],
  'registry.register': [
    'consistency',
    ({ registry }, wrong) => registry.register('b', () => 1, { capabilities: [] }, wrong),
  ],
  'registry.batch': ['onError', ({ registry }, wrong) => registry.batch([], wrong)],
  'registry.query': ['limit', ({ registry }, wrong) => registry.query({}, wrong)],
  'registry.count': ['scope', ({ registry }, wrong) => registry.count({}, wrong)],
  'registry.resolve': ['strategy', ({ registry }, wrong) => registry.resolve({ capabilities: 'echo' }, wrong)],
  'registry.watch': ['signal', ({ registry }, wrong) => registry.watch({}, wrong)],
  lock: ['leaseMs', ({ coordination }, wrong) => coordination.lock('lock', wrong)],
  semaphore: [
    'count',
    ({ coordination }, wrong) => coordination.semaphore('semaphore', Object.assign({ permits: 1 }, wrong)),
  ],
  inspect: ['consistency', ({ coordination }, wrong) => coordination.inspect('lock', wrong)],
  'election.campaign': ['value', ({ coordination }, wrong) => coordination.election('election').campaign(wrong)],
  'election.leader': ['consistency', ({ coordination }, wrong) => coordination.election('election').leader(wrong)],
  'election.watch': ['signal', ({ coordination }, wrong) => first(coordination.election('e').watch(wrong))],
  'barrier, terms': [
    'leaseMs',
    ({ coordination }, wrong) => coordination.barrier(Object.assign({ id: 'b', participants: 1 }, wrong)),
  ],
  barrier: [
    'timeoutMs',
    ({ coordination }, wrong) => coordination.barrier(Object.assign({ id: 'barrier', participants: 1 }, wrong)),
  ],
  'barrier.arrive': ['timeoutMs', async (mesh, wrong) => (await barrier(mesh)).arrive(wrong)],
  'barrier.status': ['timeoutMs', async (mesh, wrong) => (await barrier(mesh)).status(wrong)],
  propose: [
    'deadlineMs',
    ({ coordination }, wrong) => coordination.propose(Object.assign({ participants: ['agent'], proposal: 1 }, wrong)),
  ],
  vote: [
    'reason',
    ({ coordination }, wrong) => coordination.vote('p', Object.assign({ as: 'agent', accept: true }, wrong)),
  ],
  'vote, timeout': [
    'timeoutMs',
    ({ coordination }, wrong) => coordination.vote('p', Object.assign({ as: 'agent', accept: true }, wrong)),
  ],
  'openProposals, timeout': ['timeoutMs', ({ coordination }, wrong) => coordination.openProposals(wrong)],
  'agents.move': ['timeoutMs', ({ agents }, wrong) => agents.move('agent', wrong)],
  openProposals: ['agent', ({ coordination }, wrong) => coordination.openProposals(wrong)],
  decision: ['timeoutMs', ({ coordination }, wrong) => coordination.decision('p', wrong)],
  auction: [
    'reserve',
    ({ coordination }, wrong) => coordination.auction(Object.assign({ ...terms, id: 'other' }, wrong)),
  ],
  joinAuction: ['timeoutMs', ({ coordination }, wrong) => coordination.joinAuction('auction', wrong)],
  inspectAuction: ['timeoutMs', ({ coordination }, wrong) => coordination.inspectAuction('auction', wrong)],
  openAuctions: ['timeoutMs', ({ coordination }, wrong) => coordination.openAuctions(wrong)],
  bidder: ['open', ({ coordination }, wrong) => coordination.bidder('agent', () => undefined, wrong)],
  'auction.bid': [
    'timeoutMs',
    async (mesh, wrong) => (await auction(mesh)).bid(1, Object.assign({ as: 'agent' }, wrong)),
  ],
  'auction.result': ['timeoutMs', async (mesh, wrong) => (await auction(mesh)).result(wrong)],
  'auction.watch': ['signal', async (mesh, wrong) => first((await auction(mesh)).watch(wrong))],
  'auction.certificate': ['timeoutMs', async (mesh, wrong) => (await auction(mesh)).certificate(wrong)],
  'sequence.next': ['count', ({ coordination }, wrong) => coordination.sequence('s').next(wrong)],
  'counter.add': ['timeoutMs', ({ coordination }, wrong) => coordination.counter('c').add(1, wrong)],
  'counter.get': ['consistency', ({ coordination }, wrong) => coordination.counter('c').get(wrong)],
  'map.get': ['consistency', ({ coordination }, wrong) => coordination.map('m').get('k', wrong)],
  'map.set': ['ifVersion', ({ coordination }, wrong) => coordination.map('m').set('k', 1, wrong)],
  'map.compareAndSet': [
    'timeoutMs',
    ({ coordination }, wrong) => coordination.map('m').compareAndSet('k', 0, 1, wrong),
  ],
  'map.delete': ['ifVersion', ({ coordination }, wrong) => coordination.map('m').delete('k', wrong)],
  'map.entries': ['prefix', async ({ coordination }, wrong) => first(coordination.map('m').entries(wrong))],
  'map.watch': ['signal', async ({ coordination }, wrong) => first(coordination.map('m').watch(wrong))],
  'stateMachine.submit': ['timeoutMs', ({ coordination }, wrong) => coordination.stateMachine(hits).submit(1, wrong)],
  'stateMachine.query': [
    'consistency',
    ({ coordination }, wrong) => coordination.stateMachine(hits).query(null, wrong),
  ],
  'stateMachine.ready': ['timeoutMs', ({ coordination }, wrong) => coordination.stateMachine(hits).ready(wrong)],
  defineStateMachine: [
    'migrate',
    (_mesh, wrong) =>
      defineStateMachine(
        Object.assign({ name: 'm', version: 1, initial: () => 0, apply: () => ({ state: 0, result: 0 }) }, wrong),
      ),
  ],
  'validators.health': ['timeoutMs', ({ coordination }, wrong) => coordination.validators.health(wrong)],
  'variables.float': ['unit', ({ variables }, wrong) => variables.float('f', Object.assign({ ...number }, wrong))],
  'variables.boolean': ['scope', ({ variables }, wrong) => variables.boolean('b', wrong)],
  'variables.composite': [
    'constraints',
    ({ variables }, wrong) => variables.composite('c', Object.assign({ schema: v.object({}), default: {} }, wrong)),
  ],
  'variable.set': ['weight', ({ variables }, wrong) => variables.float('t', number).set(0.5, wrong)],
  'variable.coordinate': ['ifVersion', ({ variables }, wrong) => variables.float('t', number).coordinate(wrong)],
  'variable.watch': ['signal', ({ variables }, wrong) => first(variables.float('t', number).watch(wrong))],
  circuitBreaker: [
    'slowCallMs',
    ({ infrastructure }, wrong) => infrastructure.circuitBreaker(Object.assign({ agent: 'agent' }, wrong)),
  ],
  'breaker.trip': [
    'agent',
    ({ infrastructure }, wrong) => infrastructure.circuitBreaker({ agent: 'agent' }).trip(wrong),
  ],
  rateLimiter: [
    'burst',
    ({ infrastructure }, wrong) => infrastructure.rateLimiter(Object.assign({ id: 'r', requestsPerSecond: 1 }, wrong)),
  ],
  'limiter.tryAcquire': ['tokens', (mesh, wrong) => limiter(mesh).tryAcquire(wrong)],
  'limiter.acquire': ['timeoutMs', (mesh, wrong) => limiter(mesh).acquire(wrong)],
  monitor: [
    'windowMs',
    ({ infrastructure }, wrong) => infrastructure.monitor(Object.assign({ id: 'm', metric: 'cpu' }, wrong)),
  ],
};

const barrier = ({ coordination }: Mesh) => coordination.barrier({ id: 'open', participants: 1 });
const auction = ({ coordination }: Mesh) => coordination.auction(terms);
const limiter = ({ infrastructure }: Mesh) => infrastructure.rateLimiter({ id: 'limit', requestsPerSecond: 100 });

test.each(Object.entries(calls))('%s', async (_name, [option, ask]) => {
  const misspelt = `${option.slice(0, -1)}${option.at(-1)?.toUpperCase()}`;
  const error = await Promise.resolve()
    .then(() => ask(mesh, { [misspelt]: undefined } as never))
    .then(() => undefined)
    .catch((error: unknown) => error);
  if (!isQuorateError(error)) throw error ?? new Error(`Nobody minds '${misspelt}'.`);
  expect(error.message).toContain(`Did you mean '${option}'?`);
});

test('mesh.on refuses an unknown event', () => {
  expect(() => mesh.on('members' as never, () => undefined)).toThrow("Did you mean 'member'?");
  expect(() => mesh.on(undefined as never, () => undefined)).toThrow('has no event');
});
