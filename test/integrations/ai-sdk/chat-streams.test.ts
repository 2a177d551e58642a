import {
  convertToModelMessages,
  createUIMessageStream,
  generateText,
  isStepCount,
  jsonSchema,
  streamText,
  tool,
  toUIMessageStream,
  type UIMessageChunk,
} from 'ai';
import { MockLanguageModelV4 } from 'ai/test';
import { describe, expect, it } from 'vitest';
import { chatStreams, durable } from '../../../src/ai-sdk.ts';
import type { Flow, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { Page, type Sim, until } from './page.ts';
import { calls, partsOf, says, scripted } from './scripted.ts';

const usage = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
};
/** Says one letter a second. */
function spelled(sim: Sim, text: string) {
  async function* parts() {
    yield { type: 'text-start', id: 't' };
    for (const delta of text) {
      await sim.advance(1_000);
      yield { type: 'text-delta', id: 't', delta };
    }
    yield { type: 'text-end', id: 't' };
    yield { type: 'finish', finishReason: { unified: 'stop', raw: 'stop' }, usage };
  }
  const model = new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(parts()) as never }) });
  return toUIMessageStream({ stream: streamText({ model, prompt: 'Go' }).stream });
}

/** An answer of several steps, or without steps. */
function stepped(sim: Sim, steps: string[], hasSteps = true) {
  async function* chunks(): AsyncGenerator<UIMessageChunk> {
    yield { type: 'start' };
    yield { type: 'data-note', data: 1 };
    for (const text of steps) {
      if (hasSteps) yield { type: 'start-step' };
      yield { type: 'text-start', id: 't' };
      for (const delta of text) {
        await sim.advance(1_000);
        yield { type: 'text-delta', id: 't', delta };
      }
      yield { type: 'text-end', id: 't' };
      if (hasSteps) yield { type: 'finish-step' };
    }
    yield { type: 'finish' };
  }
  return ReadableStream.from(chunks()) as ReadableStream<UIMessageChunk>;
}

const reloaded = (mesh: Mesh, options?: { ended: boolean }) =>
  new Page(() => chatStreams(mesh).resume('chat/1', options));

describe('chatStreams', () => {
  it('goes on after a reload on another node, and has nothing to resume before and after', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 1 });
    const [a, b] = sim.nodes;
    expect((await chatStreams(b).resume('chat/1')).status).toBe(204);
    for (const text of ['abcdef', 'uvwxyz']) {
      const first = new Page(() => chatStreams(a).respond('chat/1', spelled(sim, text)));
      void first.sendMessage({ text: 'Go' });
      await until(sim, () => first.text.length === 2);
      await first.stop();
      expect((await chatStreams(b).resume('chat')).status).toBe(204);
      const second = reloaded(b);
      await second.resumeStream();
      expect([first.text, second.text, second.status]).toEqual([text.slice(0, 2), text, 'ready']);
      expect((await chatStreams(b).resume('chat/1')).status).toBe(204);
    }
    const late = reloaded(b, { ended: true });
    await late.resumeStream();
    expect(late.text).toBe('uvwxyz');
  });

  it('ends with an error when the writer dies, also for a page that comes later', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 2 });
    const [, b, , d] = sim.nodes;
    await chatStreams(d)
      .respond('chat/1', spelled(sim, 'abcdef'))
      .then(({ body }) => body?.cancel());
    const page = reloaded(b);
    const reading = page.resumeStream();
    await until(sim, () => page.text === 'ab');
    sim.crash(d);
    await reading;
    const late = reloaded(b);
    await late.resumeStream();
    for (const { text, status, error } of [page, late]) {
      expect([text, status, error?.message]).toEqual(['ab', 'error', expect.stringContaining('incomplete')]);
    }
  });

  it.each<[string, () => UIMessageChunk, string]>([
    ['is aborted', () => ({ type: 'abort' }), 'incomplete'],
    ['has an error', () => ({ type: 'error', errorText: 'Too busy.' }), 'Too busy.'],
    ['throws', () => JSON.parse('secret'), 'The answer is incomplete. Please ask again.'],
  ])('ends with an error when the source %s', async (_, last, message) => {
    await using sim = await simulateMesh({ nodes: 1 });
    function* chunks() {
      yield { type: 'start' };
      yield last();
    }
    const page = new Page(() => chatStreams(sim.nodes[0]).respond('chat/1', ReadableStream.from(chunks()) as never));
    await page.sendMessage({ text: 'Go' });
    expect([page.status, page.error?.message]).toEqual(['error', expect.stringContaining(message)]);
  });

  /** Node 3 begins the answer, and node 2 can take it over. Node 0 serves the page. */
  async function inRun(sim: Sim, first: (flow: Flow) => ReadableStream<UIMessageChunk>, second: typeof first) {
    const [a, , c, d] = sim.nodes as [Mesh, Mesh, Mesh, Mesh];
    d.workflows.define('answer', (flow) => chatStreams(d).write(flow, first(flow)));
    const workflow = { start: (input: null, options: { id: string }) => a.workflows.start('answer', input, options) };
    const page = new Page(() => chatStreams(a).start('chat/1', workflow, null));
    const sent = page.sendMessage({ text: 'Go' });
    await until(sim, () => page.text.length === 4);
    c.workflows.define('answer', (flow) => chatStreams(c).write(flow, second(flow)));
    return { page, sent, writer: d };
  }

  it.each([
    ['another text', ['abcdef'], ['uvwxyz'], true],
    ['the same first step', ['ab', 'cdefg'], ['ab', 'xyz'], true],
    ['no steps', ['abcdef'], ['uvwxyz'], false],
  ])('doubles nothing when a run is taken over, with %s', async (_, before, after, hasSteps) => {
    await using sim = await simulateMesh({ nodes: 4, seed: 3 });
    const { page, sent, writer } = await inRun(
      sim,
      () => stepped(sim, before, hasSteps),
      () => stepped(sim, after, hasSteps),
    );
    sim.crash(writer);
    const other = reloaded(sim.nodes[1]);
    await Promise.all([sent, other.resumeStream()]);
    for (const { text, status, lastMessage } of [page, other]) {
      expect([text, status]).toEqual([after.join(''), 'ready']);
      expect(lastMessage?.parts.filter(({ type }) => type === 'data-note')).toHaveLength(1);
    }
  });

  it.each([[['AB', 'xyz']], [['ab']]])('ends with an error when the new attempt has the steps %j', async (after) => {
    await using sim = await simulateMesh({ nodes: 4, seed: 4 });
    const { page, sent, writer } = await inRun(
      sim,
      () => stepped(sim, ['ab', 'cdefg']),
      () => stepped(sim, after),
    );
    sim.crash(writer);
    await sent;
    expect([page.status, page.error?.message]).toEqual(['error', expect.stringContaining('reload')]);
  });

  it('finishes a durable tool loop on another node, and repeats only the call that was under way', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 7 });
    const answers = [[...says('a '), ...calls(['look', {}])], says('b c d e f '), says('x y z')];
    async function* slowly(content: (typeof answers)[number] = []) {
      for (const part of partsOf(content)) yield await sim.advance(1_000).then(() => part);
    }
    const model = new MockLanguageModelV4({
      doStream: async () => ({ stream: ReadableStream.from(slowly(answers.shift())) }),
    });
    let looks = 0;
    const tools = { look: tool({ inputSchema: jsonSchema({ type: 'object' }), execute: () => new Date(++looks) }) };
    const loop = (flow: Flow) => {
      const { stream } = streamText(durable(flow, { model, tools, prompt: 'Go', stopWhen: isStepCount(5) }));
      return toUIMessageStream({ stream, generateMessageId: () => flow.id });
    };
    const { page, sent, writer } = await inRun(sim, loop, loop);
    sim.crash(writer);
    await sent;
    expect([page.text, page.status, looks]).toEqual(['a x y z', 'ready', 1]);
    expect(page.lastMessage?.parts.map(({ type }) => type).join(' ')).toBe('step-start text tool-look step-start text');
    const whole = structuredClone(page.messages);
    const late = new Page(() => chatStreams(sim.nodes[1]).resume('chat/1', { ended: true }), structuredClone(whole));
    await late.resumeStream();
    expect(late.messages).toEqual(whole);
  });

  it('replaces the text of a stream that broke off', async () => {
    await using sim = await simulateMesh({ nodes: 1, seed: 8 });
    const [mesh] = sim.nodes;
    const answers = [partsOf(says('a b c')).slice(0, -2), partsOf(says('x y z'))];
    async function* slowly(parts = answers.shift() ?? []) {
      for (const part of parts) yield await sim.advance(1_000).then(() => part);
    }
    const model = new MockLanguageModelV4({ doStream: async () => ({ stream: ReadableStream.from(slowly()) }) });
    const workflow = mesh.workflows.define('answer', (flow) =>
      chatStreams(mesh).write(
        flow,
        toUIMessageStream({ stream: streamText(durable(flow, { model, prompt: 'Go' })).stream }),
      ),
    );
    const page = new Page(() => chatStreams(mesh).start('chat/1', workflow, undefined));
    const sent = page.sendMessage({ text: 'Go' });
    await until(sim, () => page.text === 'a b ');
    await sent;
    expect([page.text, page.status]).toEqual(['x y z', 'ready']);
  });

  it('keeps what a finished tool wrote, and doubles nothing that the tool under way writes again', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 9 });
    const model = scripted((turn) =>
      turn === 0 ? [...says('four'), ...calls(['look', {}], ['book', {}])] : says('!'),
    );
    const loop = (bookMs: number) => (flow: Flow) =>
      createUIMessageStream({
        generateId: () => flow.id,
        execute({ writer }) {
          const writing = (ms: number, ...chunks: UIMessageChunk[]) =>
            tool({
              inputSchema: jsonSchema({ type: 'object' }),
              async execute() {
                await sim.advance(100);
                for (const chunk of chunks) writer.write(chunk);
                await sim.advance(ms);
              },
            });
          const tools = {
            look: writing(0, { type: 'data-sky', data: 'sunny' }, { type: 'source-url', sourceId: '1', url: 'sky' }),
            book: writing(bookMs, { type: 'data-note', data: 'booking' }, { type: 'data-wait', id: 'w', data: bookMs }),
          };
          const { stream } = streamText(durable(flow, { model, tools, prompt: 'Go', stopWhen: isStepCount(5) }));
          writer.merge(toUIMessageStream({ stream }));
        },
      });
    const { page, sent, writer } = await inRun(sim, loop(60_000), loop(1));
    await sim.advance(2_000);
    sim.crash(writer);
    const other = reloaded(sim.nodes[1]);
    await Promise.all([sent, other.resumeStream()]);
    for (const { lastMessage } of [page, other]) {
      const shown = lastMessage?.parts.map((part) => ('data' in part ? part.data : part.type));
      expect(shown?.join(' ')).toBe('step-start text tool-look tool-book sunny source-url booking 1 step-start text');
    }
  });

  it('goes on when the writer was only cut off', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 5 });
    const { page, sent, writer } = await inRun(
      sim,
      () => spelled(sim, 'a'.repeat(60)),
      () => spelled(sim, 'z'.repeat(20)),
    );
    sim.partition([writer]);
    await until(sim, () => page.text.startsWith('z'));
    sim.heal();
    await sent;
    expect([page.text, page.status]).toEqual(['z'.repeat(20), 'ready']);
  });

  it('ends at once with an error when the run is cancelled', async () => {
    await using sim = await simulateMesh({ nodes: 4, seed: 6 });
    const { page, sent, writer } = await inRun(
      sim,
      () => spelled(sim, 'a'.repeat(60)),
      () => spelled(sim, ''),
    );
    const began = sim.now;
    for await (const { name } of writer.streams.list({ prefix: 'chats/' })) await writer.workflows.get(name).cancel();
    await sent;
    expect(page.status).toBe('error');
    expect(sim.now - began).toBeLessThan(5_000);
  });

  it('ends with an error when no process defines the workflow', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const workflow = { start: (input: null, options: { id: string }) => mesh.workflows.start('none', input, options) };
    const page = new Page(() => chatStreams(mesh).start('chat/1', workflow, null));
    await page.sendMessage({ text: 'Go' });
    expect(page.status).toBe('error');
  });

  it('names wrong arguments', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const chats = chatStreams(sim.nodes[0]);
    await expect(chats.resume(undefined as never)).rejects.toThrow(/chat must be a string/);
    await expect(chats.respond('1', new Response() as never)).rejects.toThrow(/toUIMessageStream/);
    const workflow = sim.nodes[0].workflows.define('plain', (flow) => chats.write(flow, new ReadableStream()));
    await expect((await workflow.start()).result()).rejects.toThrow(/chats\.start/);
  });
});

describe('chatStreams with approvals and reruns', () => {
  const booking = () => ({
    model: scripted((turn) => (turn === 0 ? [...says('Found. '), ...calls(['book', {}])] : says('Booked.'))),
    tools: { book: tool({ inputSchema: jsonSchema({}), execute: () => 'done' }) },
    toolApproval: { book: 'user-approval' as const },
    stopWhen: isStepCount(5),
  });

  it('shows the page what its run waits for', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const chats = chatStreams(mesh);
    const answer = mesh.workflows.define('answer', (flow) =>
      chats.write(
        flow,
        toUIMessageStream({ stream: streamText(durable(flow, { ...booking(), prompt: 'Go' })).stream }),
      ),
    );
    const page = new Page(() => chats.start('chat/1', answer, null));
    const sent = page.sendMessage({ text: 'Go' });
    await until(sim, () => page.lastMessage?.parts.at(-1)?.type === 'data-approval');
    const { id, data } = page.lastMessage!.parts.at(-1) as { id: string; data: { run: string } };
    await mesh.workflows.get(data.run).approve(id, true);
    await sent;
    expect(page.text).toBe('Found. Booked.');
  });

  it.each([true, false])('resumes the whole message after the decision %s', async (approved) => {
    await using sim = await simulateMesh({ nodes: 1 });
    const page: Page = new Page(async () => {
      const { stream } = streamText({ ...booking(), messages: await convertToModelMessages(page.messages) });
      return chatStreams(sim.nodes[0]).respond('chat/1', toUIMessageStream({ stream, generateMessageId: () => 'a' }));
    });
    await page.sendMessage({ text: 'Go' });
    await sim.advance(1_000);
    await page.decide(approved);
    const late = reloaded(sim.nodes[0], { ended: true });
    await late.resumeStream();
    expect([late.text, late.lastMessage]).toEqual(['Found. Booked.', page.lastMessage]);
  });

  async function approvedInPage(how: string) {
    const settings = { ...booking(), ...(how === 'signed' && { experimental_toolApprovalSecret: 'x'.repeat(32) }) };
    const asked = await generateText({ ...settings, prompt: 'Go' });
    const { approvalId } = asked.content.find((part) => part.type === 'tool-approval-request')!;
    const reply = {
      role: 'tool' as const,
      content: [{ type: 'tool-approval-response' as const, approvalId, approved: true }],
    };
    const messages = [...asked.response.messages, reply];
    return { ...settings, messages };
  }

  it.each([
    ['signed', 'done'],
    ['unsigned', 'running'],
  ])('with a page’s %s approval, a durable loop is %s', async (how, state) => {
    await using sim = await simulateMesh({ nodes: 1 });
    const settings = await approvedInPage(how);
    const trip = sim.nodes[0].workflows.define(
      'trip',
      async (flow) => (await generateText(durable(flow, settings))).text,
    );
    const run = await trip.start();
    for await (const { waitsFor } of run.watch()) if (waitsFor.length > 0) break;
    expect((await run.status()).state).toBe(state);
  });

  it.each([
    ['approved', true, ['book', 'tool book', 'model']],
    ['denied', false, ['book', 'model']],
    ['open', undefined, ['book', 'tool book', 'model']],
  ])('finishes a run that asked again for a signed approval, with that question %s', async (_, decision, names) => {
    await using sim = await simulateMesh({ nodes: 1 });
    const settings = await approvedInPage('signed');
    const define = (code: (flow: Flow) => Promise<unknown>) =>
      sim.nodes[0].workflows.define('trip', code, { replace: true });
    // Without the secret the loop always asks, and makes the calls that commit 40d65591 made with it.
    const { experimental_toolApprovalSecret: _secret, ...asking } = settings;
    const run = await define(async (flow) => {
      await generateText(durable(flow, asking));
      await flow.event('end');
    }).start();
    const waitsFor = async (kind: string) => {
      for await (const status of run.watch()) if (status.waitsFor[0]?.kind === kind) return;
    };
    await waitsFor('approval');
    if (decision !== undefined) await Promise.all([run.approve('book', decision), waitsFor('event')]);
    define(async (flow) => [(await generateText(durable(flow, settings))).text, await flow.event('end')]);
    await sim.advance(2_000);
    if (decision === undefined) await run.approve('book', true);
    await run.signal('end', 1);
    expect(await run.result()).toEqual(['Booked.', 1]);
    expect((await run.steps()).map(({ name }) => name)).toEqual([...names, 'end']);
  });

  it('writes the answer of a rerun into the same chat', async () => {
    await using sim = await simulateMesh({ nodes: 1 });
    const [mesh] = sim.nodes;
    const ids: string[] = [];
    const answer = mesh.workflows.define('answer', (flow) => {
      const failing = ReadableStream.from<UIMessageChunk>([{ type: 'error', errorText: 'No.' }]);
      return chatStreams(mesh).write(flow, ids.push(flow.id) < 3 ? failing : stepped(sim, ['ok']));
    });
    await (await chatStreams(mesh).start('chat/1', answer, null)).text();
    for (const at of [0, 1]) {
      await sim.advance(1_000);
      await Promise.allSettled([(await mesh.workflows.get(ids[at]!).rerun()).result()]);
    }
    const page = reloaded(mesh, { ended: true });
    await page.resumeStream();
    expect([page.text, page.status]).toEqual(['ok', 'ready']);
  });
});
