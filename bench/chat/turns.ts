/** Times turns of `defineChat` on a member with one validator, and the same turns on the AI SDK alone. */
import {
  convertToModelMessages,
  createUIMessageStreamResponse,
  streamText,
  toUIMessageStream,
  type UIMessage,
} from 'ai';
import { type ChatOptions, type Chats, chatsOf, defineChat } from '../../src/ai-sdk.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { quantile } from '../harness.ts';
import { inParallel, until } from '../peers/loops.ts';
import { Place } from '../peers/place.ts';
import { systems } from '../peers/systems.ts';
import { answerLength, instantModel, question } from './model.ts';

/** Milliseconds. `prompt` lasts from the call for the settings to that of the model, and `rest` is all else. */
type Times = Readonly<Record<'whole' | 'prompt' | 'rest' | 'firstToken', number>>;

/** Of the latest turn. */
const marks = { settingsAt: 0, modelAt: 0, messages: 0 };
const model = instantModel((messages) => Object.assign(marks, { modelAt: performance.now(), messages }));

function settings(): { readonly model: typeof model } {
  marks.settingsAt = performance.now();
  return { model };
}

/** Sends a question, and reads the answer to its end. */
async function timed(respond: (request: Request) => Promise<Response>): Promise<Times> {
  const request = new Request('http://localhost/chat', {
    method: 'POST',
    body: JSON.stringify({ message: question() }),
  });
  const began = performance.now();
  let [body, firstToken] = ['', 0];
  for await (const bytes of (await respond(request)).body ?? []) {
    body += Buffer.from(bytes).toString();
    if (firstToken === 0 && body.includes('"text-delta"')) firstToken = performance.now() - began;
  }
  const [whole, prompt] = [performance.now() - began, marks.modelAt - marks.settingsAt];
  const text = body.match(/(?<="delta":")[^"]*/g)?.join('');
  if (text?.length !== answerLength || !body.includes('"finish"')) throw new Error(`A turn answered: ${body}`);
  return { whole, prompt, rest: whole - prompt, firstToken };
}

function hostChats(mesh: Mesh, options: ChatOptions = {}): Chats {
  const chat = defineChat({ name: 'chat', settings, ...options });
  mesh.agents.host(chat, { idleMs: 3_600_000, replace: true });
  return chatsOf(mesh, chat);
}

const turn = (chats: Chats, key: string): Promise<Times> => timed((request) => chats.respond(key, request));

const plainTurn = (history: readonly UIMessage[]): Promise<Times> =>
  timed(async (request) => {
    const { message } = (await request.json()) as { readonly message: UIMessage };
    const { stream } = streamText({ ...settings(), messages: await convertToModelMessages([...history, message]) });
    return createUIMessageStreamResponse({ stream: toUIMessageStream({ stream }) });
  });

const median = (all: readonly Times[], part: keyof Times): number =>
  quantile(
    all.map((times) => times[part]),
    0.5,
  ) as number;

export async function measureTurns(samples: number): Promise<Readonly<Record<string, number>>> {
  await using place = new Place();
  await using mesh = await createMesh({ mode: 'cluster', ...JSON.parse(await systems.quorate.serve(place)) });
  const shortKeys = Array.from({ length: samples }, (_, n) => `short-${n}`);
  const usedBytes = async (): Promise<number> => (await mesh.coordination.storage()).usedBytes;
  const ended = (): Promise<void> =>
    until('The end of the turns', async () => (await mesh.workflows.list({ open: true })).length === 0, 1);

  // Real turns make the histories. Whole prompts would only make that slow.
  const filling = hostChats(mesh, { promptTurns: 0 });
  await Promise.all([
    inParallel(999, 2, () => turn(filling, 'long')),
    ...shortKeys.map((key) => inParallel(9, 1, () => turn(filling, key))),
  ]);
  await ended();
  for (const key of ['long', ...shortKeys]) await mesh.agents.stop(`chat/${key}`);

  const chats = hostChats(mesh);
  async function turnAfter(turns: number, key: string): Promise<Times> {
    const times = await turn(chats, key);
    if (marks.messages !== 2 * turns + 1)
      throw new Error(`After ${turns} turns, the model got ${marks.messages} messages.`);
    await ended();
    return times;
  }
  for (const key of shortKeys) await turnAfter(9, key);
  const waking = await turnAfter(999, 'long');
  const history = await chats.messages('long');
  await inParallel(100, 1, () => plainTurn(history.slice(0, 20)));

  const [short, long, plainShort, plainLong]: [Times[], Times[], Times[], Times[]] = [[], [], [], []];
  let storedBytes = 0;
  // They take turns, so that neither a warmer process nor a busier machine favours one.
  for (const [n, key] of shortKeys.entries()) {
    plainShort.push(await plainTurn(history.slice(0, 20)));
    short.push(await turnAfter(10, key));
    plainLong.push(await plainTurn(history));
    const before = await usedBytes();
    long.push(await turnAfter(1_000 + n, 'long'));
    storedBytes += (await usedBytes()) - before;
  }
  const [users, turnsEach] = [Array.from({ length: 64 }, (_, n) => `user-${n}`), 10];
  const began = performance.now();
  await Promise.all(users.map((key) => inParallel(turnsEach, 1, () => turn(chats, key))));
  await ended();
  return {
    turnsPerSec: (users.length * turnsEach * 1_000) / (performance.now() - began),
    turnMsAt10: median(short, 'rest'),
    turnMsAt1000: median(long, 'rest'),
    promptMsAt10: median(short, 'prompt'),
    promptMsAt1000: median(long, 'prompt'),
    sdkPromptMsAt10: median(plainShort, 'prompt'),
    sdkPromptMsAt1000: median(plainLong, 'prompt'),
    wholeTurnMsAt10: median(short, 'whole'),
    wholeTurnMsAt1000: median(long, 'whole'),
    sdkWholeTurnMsAt10: median(plainShort, 'whole'),
    sdkWholeTurnMsAt1000: median(plainLong, 'whole'),
    wakingTurnMsAt1000: waking.whole,
    storedBytesPerTurnAt1000: storedBytes / samples,
    firstTokenOverheadMs: median(short, 'firstToken') - median(plainShort, 'firstToken'),
    firstTokenOverheadMsAt1000: median(long, 'firstToken') - median(plainLong, 'firstToken'),
  };
}
