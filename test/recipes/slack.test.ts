import { createHmac } from 'node:crypto';
import { tool } from 'ai';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { chatsOf } from '../../src/ai-sdk.ts';
import { never, shown, textsIn } from '../integrations/ai-sdk/chat-world.ts';
import { until } from '../integrations/ai-sdk/page.ts';
import { calls, outputsIn, says, scripted } from '../integrations/ai-sdk/scripted.ts';
import { fromSources, hosting, serveFetch } from './hosts.ts';

const { chatWith, fromSlack } = await fromSources(() => import('../../examples/recipes/slack.ts'));

const [secret, token, thread] = ['secret', 'xoxb-1', '1700000000.000100'];

const plain = (max: number) => z.strictObject({ type: z.literal('plain_text'), text: z.string().min(1).max(max) });
const id = z.string().max(255);
const button = z.strictObject({
  type: z.literal('button'),
  action_id: id,
  text: plain(75),
  value: z.string().max(2000),
});
/** The limits of Slack's Block Kit. Formatted text is refused here, because it could mention a whole channel. */
const blocksSchema = z.array(
  z.union([
    z.strictObject({ type: z.literal('section'), text: plain(3000) }),
    z.strictObject({ type: z.literal('actions'), block_id: id, elements: z.array(button) }),
  ]),
);

function signed(body: string, { key = secret, ageS = 0 } = {}): Request {
  const time = `${Math.floor(Date.now() / 1000) - ageS}`;
  const signature = `v0=${createHmac('sha256', key).update(`v0:${time}:${body}`).digest('hex')}`;
  const headers = { 'x-slack-request-timestamp': time, 'x-slack-signature': signature };
  return new Request('http://app.invalid/slack', { method: 'POST', body, headers });
}

const eventOf = (event_id: string, fields: object): string =>
  JSON.stringify({
    type: 'event_callback',
    event_id,
    authorizations: [{ user_id: 'UBOT', is_bot: true }],
    event: { type: 'message', channel: 'C1', user: 'UADA', ts: '1700000009.000100', thread_ts: thread, ...fields },
  });

/** The model books two rooms if it is asked to, and otherwise repeats the last message. */
async function workspace() {
  const posts: z.infer<typeof blocksSchema>[] = [];
  const slack = { trouble: (): Promise<Response> | undefined => undefined };
  serveFetch(async (request) => {
    const { blocks, ...form } = Object.fromEntries(new URLSearchParams(await request.text()));
    expect([request.url, form]).toEqual([
      'https://slack.com/api/chat.postMessage',
      { token, channel: 'C1', thread_ts: thread },
    ]);
    const trouble = slack.trouble();
    if (trouble !== undefined) return trouble;
    posts.push(blocksSchema.parse(JSON.parse(blocks!)));
    return Response.json({ ok: true });
  });
  const booked: number[] = [];
  const model = scripted((_, prompt) => {
    if (prompt.at(-1)!.role === 'tool') return says(`${outputsIn(prompt).map(({ type }) => type)}`);
    const text = textsIn(prompt).at(-1)!.replace('[UADA]', '');
    if (text.endsWith('fail')) throw new Error('The key sk-1 is wrong.');
    return text.endsWith('book')
      ? [...says('Sure.'), ...calls(['book', { room: 1 }], ['book', { room: 2 }])]
      : says(text);
  });
  const book = tool({ inputSchema: z.object({ room: z.number() }), execute: ({ room }) => booked.push(room) });
  const chat = chatWith({ model, tools: { book }, toolApproval: { book: 'user-approval' } }, token);
  const { sim, mesh, loseHost } = await hosting([chat]);
  const chats = chatsOf(mesh, chat);
  const deliver = (request: Request) => fromSlack(chats, request, secret);
  const write = (eventId: string, fields: object) => deliver(signed(eventOf(eventId, fields)));
  function click(post: number, label: string): Promise<Response> {
    const { block_id, elements } = posts[post]!.find((block) => block.type === 'actions')!;
    const actions = [{ ...elements.find(({ text }) => text.text === label), block_id }];
    const payload = JSON.stringify({ type: 'block_actions', user: { id: 'UBOB' }, actions });
    return deliver(signed(`${new URLSearchParams({ payload })}`));
  }
  /** Returns what the thread shows once all has settled. */
  async function posted(): Promise<string[]> {
    await sim.advance(60_000);
    return posts.map((blocks) => blocks.map((block) => (block.type === 'section' ? block.text.text : ' ?')).join(''));
  }
  const history = async () => (await chats.messages(`C1/${thread}`)).map((one) => [one.author, shown(one)]);
  return { sim, slack, model, booked, loseHost, deliver, write, click, posted, history };
}

it('each message counts once and has its author, and only a mention is answered', async () => {
  const { model, loseHost, write, posted, history } = await workspace();
  async function deliverAll(): Promise<void> {
    await write('Ev1', { text: 'Lunch?', ts: thread, thread_ts: undefined });
    await write('Ev2', { text: 'Menu', user: 'UBOB', subtype: 'file_share' });
    await write('Ev3', { text: '<@UBOT> where?' });
    await write('Ev4', { text: '<@UBOT> where?', user: 'UBOT', bot_id: 'B1' });
    await write('Ev5', { text: '<@UBOT> has joined the channel', user: 'UBOT', subtype: 'channel_join' });
    await write('Ev6', { subtype: 'message_changed', user: undefined, message: { text: '<@UBOT> when?' } });
  }
  await deliverAll();
  expect(await posted()).toEqual(['<@UBOT> where?']);
  loseHost();
  await deliverAll();
  expect(await posted()).toHaveLength(1);
  expect(await history()).toEqual([
    ['UADA', 'Lunch?'],
    ['UBOB', 'Menu'],
    ['UADA', '<@UBOT> where?'],
    [undefined, '<@UBOT> where?'],
  ]);
  expect(textsIn(model.doStreamCalls[0]!.prompt).join(' ')).toBe('[UADA]Lunch? [UBOB]Menu [UADA]<@UBOT> where?');
});

it('buttons decide their approvals once, through a refused post, the loss of the host and other talk', async () => {
  const { sim, slack, booked, loseHost, write, click, posted } = await workspace();
  let attempts = 0;
  const refusal = async () => Response.json({ ok: false, error: 'ratelimited' });
  slack.trouble = () => (++attempts === 2 ? refusal() : attempts === 4 ? never() : undefined);
  await write('Ev1', { text: '<@UBOT> book' });
  await until(sim, () => attempts === 4);
  loseHost();
  const asked = ['Sure.', 'book {"room":1} ?', 'book {"room":2} ?'];
  expect(await posted()).toEqual(asked);
  await write('Ev2', { text: 'One is enough' });
  await click(1, 'Deny');
  await click(1, 'Approve');
  expect([await posted(), booked]).toEqual([asked, []]);
  await Promise.all([click(2, 'Approve'), click(2, 'Approve')]);
  expect([await posted(), booked]).toEqual([[...asked, 'execution-denied,json'], [2]]);
});

it('text stays text at any length, and a failure quotes no error', async () => {
  const { write, posted } = await workspace();
  const text = `<@UBOT> <!channel> &payload={"actions":[{}]}& ${'a\n'.repeat(2_000)}`;
  await write('Ev1', { text });
  await write('Ev2', { text: '<@UBOT> fail' });
  expect(await posted()).toEqual([text, 'The answer has failed.']);
});

it('only a fresh request with the signature of its body is served', async () => {
  const { deliver, history } = await workspace();
  const body = eventOf('Ev1', { text: 'Hello' });
  const refused = [
    signed(body, { key: 'other' }),
    signed(body, { ageS: 360 }),
    new Request(signed('{}'), { method: 'POST', body }),
    new Request(signed(body), { headers: {} }),
  ];
  for (const request of refused) expect((await deliver(request)).status).toBe(401);
  expect(await history()).toEqual([]);
  const response = await deliver(signed(JSON.stringify({ type: 'url_verification', challenge: 'abc' })));
  expect([response.status, await response.text()]).toEqual([200, 'abc']);
});
