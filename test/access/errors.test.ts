/** On every way to the application's code, a client gets the text of a `PublicError`, and only the log any other. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { a2aHandler } from '../../src/a2a.ts';
import { describeThrown, isNonRetryable, isPublic, reviveThrown } from '../../src/base/thrown.ts';
import { createMesh, defineAgent, PublicError } from '../../src/index.ts';
import { type Answer, transports } from './transports.ts';

class NoCredits extends PublicError {
  override name = 'NoCredits';
  readonly code = 'NO_CREDITS';
}

const errors = {
  private: () => new Error('SECRET'),
  public: () => new NoCredits('Not enough credits.', { cause: new Error('SECRET') }),
};

async function failing(error: () => Error) {
  const logged: string[] = [];
  const note = (text: string) => void logged.push(text);
  const mesh = await createMesh({ logger: { debug: note, info: note, warn: note, error: note } });
  onTestFinished(() => mesh.stop());
  const fail = (): never => {
    throw error();
  };
  const cart = defineAgent({
    name: 'cart',
    actions: {
      act: fail,
      step: ({ flow }) => flow.step('pay', fail, { retries: 0 }),
      write: ({ streams }) =>
        streams
          .get('out')
          .open()
          .then((writer) => writer.fail(error())),
    },
    queries: { query: fail, nested: (): Promise<unknown> => mesh.call('plain', null) },
    clients: ['act', 'step', 'write', 'query', 'nested'],
  });
  mesh.agents.host(cart);
  await mesh.registry.register('plain', fail, { capabilities: ['failing'] });
  await mesh.agents.define('kept', () => fail).start({ id: 'kept' });
  mesh.workflows.define('flow', fail);
  const all = [{ prefix: '' }];
  return { mesh, logged, token: await mesh.access.grant({ subject: 'ada', agents: all, workflows: all, tasks: all }) };
}

type Ask = (route: string, input: object) => Promise<Answer>;
type Way = (ask: Ask, world: Awaited<ReturnType<typeof failing>>, error: Error) => Promise<unknown>;
const calling =
  (agent: string, method?: string, route = 'agents/call'): Way =>
  (ask) =>
    ask(route, { agent, method });

const ways: Record<string, Way> = {
  'an action': calling('cart/ada', 'act'),
  'a step': calling('cart/ada', 'step'),
  'a query': calling('cart/ada', 'query'),
  'an agent that a query calls': calling('cart/ada', 'nested'),
  'a registered agent': calling('plain'),
  'a supervised agent': calling('kept'),
  'a streamed reply': calling('plain', undefined, 'agents/stream'),
  'a call of all': (ask) => ask('agents/call-all', { where: { capabilities: 'failing' } }),
  async 'a stream'(ask) {
    await ask('agents/call', { agent: 'cart/ada', method: 'write' });
    const name = 'cart/ada/out';
    return [
      await ask('streams/read', { name }),
      await ask('streams/info', { name }),
      await ask('streams/list', { prefix: 'cart/ada/' }),
    ];
  },
  async 'a run'(ask) {
    const { id } = (await ask('workflows/start', { workflow: 'flow' })).body;
    return [
      await ask('workflows/result', { id }),
      await ask('workflows/status', { id }),
      await ask('workflows/list', {}),
    ];
  },
  async 'a task'(ask, { mesh }, error) {
    const task = { queue: 'jobs', key: (await ask('tasks/add', { queue: 'jobs', input: 1 })).body };
    await (await mesh.coordination.tasks('jobs').take())?.fail(error, { retry: false });
    return [await ask('tasks/result', task), await ask('tasks/get', task)];
  },
};

const overA2a =
  (hasGrant: boolean): Way =>
  async (_, { mesh, token }) => {
    const answer = a2aHandler(mesh, hasGrant ? {} : { token: false, agents: ['plain'] });
    const message = { messageId: 'm', role: 'ROLE_USER', parts: [{ text: 'hi' }] };
    const headers = {
      'a2a-version': '1.0',
      'content-type': 'application/json',
      ...(hasGrant && { authorization: `Bearer ${token}` }),
    };
    const request = { method: 'POST', headers, body: JSON.stringify({ message }) };
    return (await answer(new Request('http://localhost/agents/plain/message:send', request))).json();
  };

describe.each(Object.entries(errors))('a %s error', (sort, error) => {
  it.each([
    ...Object.entries(transports).flatMap(([name, transport]) =>
      Object.entries(ways).map(([way, ask]) => [`${way} over ${name}`, ask, transport] as const),
    ),
    ['A2A with a grant', overA2a(true), transports.HTTP] as const,
    ['A2A without one', overA2a(false), transports.HTTP] as const,
  ])('of %s', async (_, way, transport) => {
    const world = await failing(error);
    const served = await transport(world.mesh);
    onTestFinished(async () => void (await served.stop()));
    const seen = JSON.stringify(await way(served.as(world.token), world, error()));
    expect(seen).not.toContain('SECRET');
    expect(seen).toMatch(sort === 'public' ? 'Not enough credits.' : /failed on the server|run has failed/);
    expect(world.logged.some((text) => /^A client was told.*SECRET/.test(text))).toBe(sort === 'private');
  });
});

it('a subclass stays public when it is sent or stored, and ends the attempts', () => {
  const revived = reviveThrown(describeThrown(errors.public()));
  expect([isPublic(revived), isNonRetryable(revived), revived.name]).toEqual([true, true, 'NoCredits']);
});
