import { randomBytes } from 'node:crypto';
import { type FileUIPart, isStepCount, type LanguageModel, tool, wrapLanguageModel } from 'ai';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { type ChatOptions, type ChatSettings, chatsOf, defineChat, shared, stepOf } from '../../../src/ai-sdk.ts';
import type { Flow } from '../../../src/index.ts';
import { chatWorld, file, never, refused, textsIn } from './chat-world.ts';
import { calls, outputsIn, says, scripted } from './scripted.ts';

const chatWith = (settings: () => ChatSettings, options?: ChatOptions) =>
  defineChat({ name: 'chat', settings, ...options });
const inputSchema = z.object({ city: z.string() });
const broken = (): never => {
  throw new Error('broken');
};

describe('a turn that a crash interrupts', () => {
  const again = tool({ inputSchema, execute: () => 'again' });
  it.each<[string, () => Partial<ChatSettings>, string]>([
    ['no tools', () => ({ tools: {} }), 'Done.'],
    ['a new field', () => ({ tools: { book: { ...again, inputSchema: z.object({ n: z.int() }) } as never } }), 'Done.'],
    ['a tool that the page runs', () => ({ tools: { book: { inputSchema } as never } }), 'Done.'],
    ['a new approval', () => ({ toolApproval: () => 'user-approval' }), 'Done.'],
    ['a denial', () => ({ toolApproval: { book: 'denied' } }), 'Done.'],
    ['no active tool', () => ({ activeTools: [] }), 'Done.'],
    ['fewer steps', () => ({ stopWhen: isStepCount(1) }), ''],
    ['settings that throw', broken, ''],
    ['a prepareStep and an errorText that throw', () => ({ prepareStep: broken, errorText: broken }), ''],
    ['a toModelOutput that throws', () => ({ tools: { book: { ...again, toModelOutput: broken } } }), ''],
  ])('keeps its finished calls under %s', async (_, change, rest) => {
    let rooms = 0;
    const first = scripted((turn) => (turn < 2 ? [...says('Wait.'), ...calls(['book', { city: 'Rome' }])] : never()));
    const book = tool({ inputSchema, execute: () => `room ${++rooms}` });
    const t = await chatWorld(chatWith(() => ({ model: first, tools: { book } })));
    await t.begin('Book');
    await t.until(() => first.doStreamCalls.length === 3);
    await t.sim.advance(2_000);
    const model = scripted(() => says('Done.'));
    await t.crash(chatWith(() => ({ model, tools: { book: again }, ...change() })));
    expect(await t.history()).toEqual(['Book', `Wait.[room 1]Wait.[room 2]${rest}`]);
    expect(model.doStreamCalls.map(({ prompt }) => outputsIn(prompt))).toMatchObject(
      rest ? [[{ value: 'room 1' }, { value: 'room 2' }]] : [],
    );
  });

  it.each([200, 2_000])('repeats only the call that had run for %i ms, with its key', async (ms) => {
    const keys: unknown[] = [];
    const book = tool({
      inputSchema,
      execute: async (_, options) => (keys.push(stepOf(options)?.key) === 1 ? never() : `room ${keys.length}`),
    });
    const rome = ['book', { city: 'Rome' }] as const;
    const model = scripted((turn) => [calls(rome, rome), calls(rome)][turn] ?? says('Done.'));
    const totals: unknown[] = [];
    const t = await chatWorld(
      chatWith(() => ({ model, tools: { book }, onEnd: ({ usage }) => void totals.push(usage.totalTokens) })),
    );
    await t.begin('Book');
    await t.sim.advance(ms);
    await t.crash();
    expect(await t.history()).toEqual(['Book', '[room 3][room 2][room 4]Done.']);
    expect([keys[2], new Set(keys).size, totals]).toEqual([keys[0], 3, [15]]);
  });

  it('waits under a chat that does not list the patch of its hook', async () => {
    const hanging = scripted(() => never());
    const model = scripted(() => says('Hi.'));
    const version = (patches: string[], model: LanguageModel) =>
      defineChat({
        name: 'chat',
        patches,
        settings: () => ({ model }),
        beforeTurn: ({ flow }) => void patches.map(flow.patched),
      });
    const t = await chatWorld(version(['prepay'], hanging));
    await t.begin('Hello');
    await t.until(() => hanging.doStreamCalls.length === 1);
    await t.crash(version([], model));
    await t.sim.advance(30_000);
    expect(model.doStreamCalls).toEqual([]);
    await t.crash(version(['prepay'], model));
    expect(await t.history()).toEqual(['Hello', 'Hi.']);
  });

  it('goes on when the steps of its hooks have changed, and runs none twice', async () => {
    const ran: string[] = [];
    const model = scripted(() => says('Hi.'));
    const hook =
      (names: string[]) =>
      async ({ flow }: { flow: Flow }) => {
        for (const name of names) await flow.step(name, () => (name === 'hang' ? never() : ran.push(name)));
      };
    const version = (before: string[], after: string[]) =>
      defineChat({ name: 'chat', settings: () => ({ model }), beforeTurn: hook(before), afterTurn: hook(after) });
    const t = await chatWorld(version(['a', 'b'], ['c', 'hang']));
    await t.begin('Hello');
    await t.sim.advance(2_000);
    await t.crash(version(['new', 'b'], ['d', 'c']));
    expect(await t.history()).toEqual(['Hello', 'Hi.']);
    expect([ran, model.doStreamCalls.length]).toEqual([['a', 'b', 'c', 'new', 'd'], 1]);
  });
});

describe('a prompt that the provider refuses', () => {
  async function setUp() {
    const provider = { status: 0 };
    const model = scripted((_, prompt) => {
      const json = JSON.stringify(prompt);
      if (provider.status > 0) throw refused(provider.status);
      if (json.includes('"mediaType":"application/msword') || json.length > 5_000) throw refused(400);
      return textsIn(prompt).at(-1) === 'dump' ? calls(['dump', {}]) : says('ok');
    });
    const dump = tool({ inputSchema: z.object({}), execute: () => 'x'.repeat(6_000) });
    const t = await chatWorld(
      chatWith(() => ({ model, tools: { dump } })),
      { replay: true },
    );
    /** Resolves with the prompts that a question has caused. */
    async function promptsOf(text: string): Promise<string[]> {
      model.doStreamCalls.length = 0;
      expect((await t.ask(text)).at(-1)).toMatchObject({ type: 'finish' });
      return model.doStreamCalls.map(({ prompt }) => textsIn(prompt).join().replace(/x+/g, ''));
    }
    return { t, provider, promptsOf };
  }

  it('costs only its own message, or the output of its tool', async () => {
    const { t, promptsOf } = await setUp();
    await t.ask(file('image/png'));
    for (const bad of [file('application/msword'), 'x'.repeat(6_000), 'dump'])
      expect((await t.ask(bad)).at(-1)).toEqual({
        type: 'error',
        errorText: 'The provider refused the request (status 400).',
      });
    expect(await promptsOf('Hi')).toEqual(['<file>,ok,dump,<tool-call>,<tool-result>,Hi']);
    expect((await t.history())[7]).toHaveLength(6_002);
    expect(JSON.stringify(await t.chats.messages(t.key))).not.toContain('isRefused');
  });

  it('loses the file of a turn that had failed for another reason', async () => {
    const { t, provider, promptsOf } = await setUp();
    await t.ask(file('image/png'));
    provider.status = 401;
    await t.ask(file('application/msword'));
    provider.status = 0;
    expect(await promptsOf('a')).toEqual(['<file>,ok,<file>,a', '<file>,ok,a']);
    expect(await promptsOf('b')).toEqual(['<file>,ok,a,ok,b']);
  });

  it.each([
    [500, file('image/heic')],
    [429, 'x'.repeat(20_000)],
  ])('may have status %i, if the message has a file or is long', async (status, part) => {
    const { t, provider, promptsOf } = await setUp();
    provider.status = status;
    for (const one of ['short', part]) await t.ask(one);
    provider.status = 0;
    expect(await promptsOf('a')).toEqual(['short,a']);
  });

  it('loses the older half of a full context, but nothing while all is refused', async () => {
    const { t, provider, promptsOf } = await setUp();
    for (const name of 'ab') await t.ask(name.padEnd(2_000, 'x'));
    provider.status = 400;
    await t.ask('unpaid');
    provider.status = 0;
    expect(await promptsOf('c'.padEnd(2_000, 'x'))).toEqual(['a,ok,b,ok,c', 'b,ok,c']);
    expect(await promptsOf('d')).toEqual(['b,ok,c,ok,d']);
  });
});

describe('a turn that waits', () => {
  it('tells the page until when a Retry-After lasts, also in the other chats that share the model', async () => {
    let tries = 0;
    let model: LanguageModel;
    const t = await chatWorld(chatWith(() => ({ model })));
    const provider = scripted(() =>
      tries++ === 0 ? Promise.reject(refused(429, { 'retry-after': '30' })) : says('ok'),
    );
    model = wrapLanguageModel({ model: provider, middleware: shared(t.mesh, 'provider') });
    const first = t.ask('a');
    await t.until(() => tries);
    const [{ startedAt } = { startedAt: 0 }] = await t.mesh.workflows.list();
    t.key = 'bob/1';
    for (const chunks of await Promise.all([first, t.ask('b')])) {
      const waits = chunks.flatMap((chunk) => (chunk.type === 'data-wait' ? chunk.data : []));
      expect(waits).toEqual([{ reason: 'rate-limit', until: expect.closeTo(startedAt + 30_000, -3.5) }, null]);
      expect(chunks.at(-1)).toMatchObject({ type: 'finish' });
    }
  });

  it('ends at once if its budget returns only after maxWaitMs, and says when', async () => {
    let model: LanguageModel;
    const t = await chatWorld(chatWith(() => ({ model })));
    const middleware = shared(t.mesh, 'provider', { tokens: 5, per: 'month', estimate: () => 5 });
    model = wrapLanguageModel({ model: scripted(() => says('ok')), middleware });
    await t.ask('a');
    expect((await t.ask('b')).at(-1)).toMatchObject({
      errorText: expect.stringMatching(/^The budget is spent.* after .* GMT/),
    });

    const waiting = defineChat({ name: 'patient', settings: () => ({ model }), maxWaitMs: Infinity });
    t.mesh.agents.host(waiting);
    const patient = chatsOf(t.mesh, waiting);
    const run = await patient.send('ada', 'c');
    await t.sim.advance(5_000);
    expect(await run.status()).toMatchObject({ reason: expect.stringContaining('budget'), delay: { kind: 'limit' } });
    const reloaded = await patient.respond('ada', new Request('http://localhost/'));
    await patient.stop('ada');
    expect(await reloaded.text()).toMatch(/"reason":"budget","until":\d+.*"interrupted"/s);
  });

  it.each([
    ['its model', () => ({ model: scripted(never) })],
    ['its settings', never<ChatSettings>],
  ])('gives up on %s after stallMs', async (_, settings) => {
    const t = await chatWorld(defineChat({ name: 'chat', settings, stallMs: 5_000 }));
    expect((await t.ask('a')).at(-1)).toEqual({ type: 'error', errorText: 'It took too long. Please try again.' });
  });
});

describe('a chat', () => {
  it.each([
    [{ stallMs: Infinity }, 'running'],
    [{ stallMs: 5_000 }, 'done'],
  ])('with %o leaves a silent turn %s', async (options, state) => {
    const t = await chatWorld(
      defineChat({
        name: 'chat',
        settings: ({ key }) => (key === 'model' ? { model: scripted(never), maxRetries: 0 } : never<ChatSettings>()),
        ...options,
      }),
    );
    const turns = [await t.chats.send('model', 'a'), await t.chats.send('settings', 'a')];
    await t.sim.advance(400_000);
    for (const { id } of turns) expect(await t.mesh.workflows.get(id).status()).toMatchObject({ state });
  });

  it("with files: 'data-urls' counts them against maxMessageBytes", async () => {
    const t = await chatWorld(chatWith(broken, { files: 'data-urls', maxMessageBytes: 1_000 }));
    expect((await t.post(file('image/png', randomBytes(1_000)))).status).toBe(413);
  });
});

describe('the files of a chat', () => {
  const linkTo = ({ url }: FileUIPart) => `?file=${encodeURIComponent(url)}`;

  it('are stored once, reach the model and their own page, and go with the chat', async () => {
    const model = scripted(() => says('Nice.'));
    const t = await chatWorld(chatWith(() => ({ model })));
    const bytes = randomBytes(4_000_000);
    for (const _ of 'ab') await t.ask(file('image/jpeg', bytes));
    expect((await t.mesh.coordination.storage()).usedBytes / bytes.length).toBeCloseTo(1, 1);
    expect(JSON.stringify(model.doStreamCalls[0]?.prompt).includes(bytes.toString('base64'))).toBe(true);
    const part = (await t.chats.messages(t.key))[0]?.parts[0] as FileUIPart;
    const response = await t.request(linkTo(part));
    expect([response.headers.get('content-type'), bytes.equals(await response.bytes())]).toEqual(['image/jpeg', true]);
    t.key = 'ada';
    expect([(await t.request(linkTo(part))).status, (await t.post(part)).status]).toEqual([404, 400]);
    t.key = 'ada/1';
    await t.mesh.agents.delete('chat/ada/1');
    expect((await t.request(linkTo(part))).status).toBe(404);
  });

  it('include those of the model, can be sent back, and are never served as a page', async () => {
    const model = scripted(() => [
      { type: 'file', mediaType: 'image/svg+xml', data: { type: 'data', data: btoa('<svg/>') } },
    ]);
    const t = await chatWorld(
      chatWith(() => ({ model })),
      { replay: true },
    );
    await t.ask('Draw');
    const part = (await t.chats.messages(t.key))[1]?.parts[1] as FileUIPart;
    expect(Object.fromEntries((await t.request(linkTo(part))).headers)).toMatchObject({
      'content-type': 'application/octet-stream',
      'content-disposition': 'attachment',
      'x-content-type-options': 'nosniff',
    });
    await t.ask(part);
    expect(JSON.stringify(model.doStreamCalls[1]?.prompt.at(-1))).toContain(btoa('<svg/>'));
  });

  it('are data URLs if the chat asks for those, and are not kept of a refused turn', async () => {
    const chat = chatWith(() => ({ model: scripted(() => says('Nice.')) }), { files: 'data-urls' });
    const t = await chatWorld(chat);
    t.mesh.infrastructure.rateLimiter({
      id: 'turns',
      requestsPerSecond: 0.01,
      burst: 1,
      scope: 'node',
      agent: { kind: 'chat' },
      method: 'turn',
    });
    await t.ask(file('image/png'));
    for (const type of ['image/png', 'image/gif']) expect((await t.post(file(type))).status).toBe(429);
    expect(await Array.fromAsync(t.mesh.streams.list({ prefix: 'chat/ada/1/file-' }))).toHaveLength(1);
    const [question] = await t.chats.messages(t.key);
    expect(question?.parts).toEqual([file('image/png')]);
    expect(await t.mesh.agents.get(chat, t.key).view({ loadsFiles: true })).toMatchObject({ wantsDataUrls: true });
  });
});

describe('a chat as an agent', () => {
  it('has its own state, local, actions and capabilities, which Stop leaves alone', async () => {
    const model = scripted((_, prompt) => says(textsIn(prompt)[0]!));
    const chat = defineChat({
      name: 'chat',
      capabilities: ['travel'],
      state: { tone: 'calm' },
      local: ({ key }) => ({ owner: key }),
      settings: ({ state, local }) => ({ model, instructions: `${state.tone} ${local.owner}` }),
      actions: {
        async setTone({ state, flow }, tone: string) {
          await flow.sleep(20_000);
          state.tone = tone;
        },
      },
    });
    const t = await chatWorld(chat);
    await t.mesh.agents.get(chat, t.key).setTone.start('brisk');
    await t.chats.stop(t.key);
    await t.ask('Hi');
    expect(await t.history()).toEqual(['Hi', 'brisk ada/1']);
    expect(t.mesh.registry.query({ capabilities: 'travel' })).toMatchObject([{ id: 'chat/ada/1' }]);
  });

  it.each([broken, never])('keeps the answer if its last hook fails or hangs', async (afterTurn) => {
    const t = await chatWorld(
      defineChat({ name: 'chat', settings: () => ({ model: scripted(() => says('ok')) }), afterTurn }),
    );
    await t.begin('Hi');
    await t.sim.advance(1_000);
    await t.chats.stop(t.key);
    expect([await t.history(), t.logged.join()]).toEqual([['Hi', 'ok'], expect.stringMatching(/broken|stopped/)]);
  });

  it('keeps a call whose input is nested deeper than a list can store', async () => {
    const deep = JSON.parse(`${'{"a":'.repeat(100)}1${'}'.repeat(100)}`);
    const model = scripted((turn) => (turn === 0 ? calls(['book', { city: 'Rome' }], ['book', deep]) : says('ok')));
    const t = await chatWorld(chatWith(() => ({ model, tools: { book: tool({ inputSchema, execute: () => 12 }) } })));
    await t.ask('Book');
    expect(await t.history()).toEqual(['Book', '[12][output-error]ok']);
  });

  it.each([
    [{ state: { failed: 0 } }, 'state.failed'],
    [{ actions: { view() {} } }, 'actions.view'],
    [{ settings: undefined }, 'settings'],
    [{ stallMs: 0 }, 'stallMs'],
    [{ afterturn() {} }, 'afterturn'],
  ])('refuses the definition %o', (wrong, name) => {
    expect(() => defineChat({ name: 'chat', settings: broken, ...wrong } as never)).toThrow(name);
  });
});
