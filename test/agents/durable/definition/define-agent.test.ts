import { expect, it } from 'vitest';
import { createMesh, defineAgent } from '../../../../src/index.ts';
import { isAgentDefinition } from '../../../../src/work/workflows/agent-definition.ts';

const add = (): void => {};

it.each([
  [{ actoins: {} }, "actoins is not an option of a definition of an agent (Did you mean 'actions'?)"],
  [{ name: undefined }, 'name must be'],
  [{ name: 'a/b' }, "name cannot contain '/'"],
  [{ actions: {} }, 'actions or queries must have a method'],
  [{ queries: { add } }, 'queries.add is also an action'],
  [{ queries: { id: add } }, 'queries.id is a reserved name'],
  [{ queries: { toString: add } }, 'queries.toString is a reserved name'],
  [{ queries: { 'add.start': add } }, 'cannot be called'],
  [{ queries: { _own: add } }, 'cannot be called'],
  [{ actions: { add: 1 } }, 'actions.add must be a function'],
  [{ actions: { add: (_: object, a: number, b: number) => a + b } }, 'Write add(context, { first, second })'],
  [{ actions: { async *add() {} } }, 'actions.add cannot yield'],
  [{ clients: ['ad'] }, "clients.ad is neither an action nor a query (Did you mean 'add'?)"],
  [{ methods: { sub: {} } }, 'methods.sub is neither an action nor a query'],
  [{ methods: { add: { input: { type: 'number' } } } }, 'must be a schema'],
  [{ state: [] }, 'state must be a plain object'],
  [{ state: { seen: new Set() } }, 'state cannot be stored'],
  [{ state: { add } }, 'state cannot be stored'],
  [{ stateVersion: 2 }, 'stateVersion needs migrate'],
  [{ idleMs: -1 }, 'idleMs must be a number'],
])('refuses the definition %o at once', (mistake, text) => {
  expect(() => defineAgent({ name: 'a', actions: { add }, ...mistake } as never)).toThrow(
    expect.objectContaining({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(text) }),
  );
});

it('marks a definition for all copies of the library', () => {
  const definition = defineAgent({ name: 'a', actions: { add } });
  expect(Object.getOwnPropertySymbols(definition)).toEqual([Symbol.for('quorate.agent')]);
  expect([definition, { name: 'a' }, null, add].map(isAgentDefinition)).toEqual([true, false, false, false]);
});

it('gives a handle only those lifecycle hooks of NestJS that are methods of its definition', async () => {
  await using mesh = await createMesh();
  const definition = defineAgent({
    name: 'a',
    actions: { onModuleInit: () => 'action' },
    queries: { onModuleDestroy: () => 'query' },
  });
  for (const handle of [mesh.agents.get(definition, 'ada'), mesh.agents.host(definition).get('ada')]) {
    expect([await handle.onModuleInit(), await handle.onModuleDestroy()]).toEqual(['action', 'query']);
    expect(Reflect.get(handle, 'onApplicationShutdown')).toBeUndefined();
    expect(Reflect.get(handle, 'addedInTheNextDeploy')).toBeTypeOf('function');
  }
  expect(await mesh.agents.get<{ onModuleInit(): string }>('a', 'ada').onModuleInit()).toBe('action');
});
