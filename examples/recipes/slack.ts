// A Slack thread is a chat. A mention starts a turn, and buttons decide the approvals of its tools.
import { createHmac, timingSafeEqual } from 'node:crypto';
import { getToolName, isToolUIPart } from 'ai';
import { type ChatSettings, type Chats, defineChat } from 'quorate/ai-sdk';

async function post(token: string, key: string, text: string, approval?: string): Promise<void> {
  const plain = (text: string) => ({ type: 'plain_text', text }); // Slack finds no mentions or links in it.
  const button = (label: string) => ({ type: 'button', action_id: label, text: plain(label), value: approval });
  const blocks: object[] = text.match(/.{1,3000}/gsu)!.map((piece) => ({ type: 'section', text: plain(piece) }));
  if (approval) blocks.push({ type: 'actions', block_id: key, elements: [button('Approve'), button('Deny')] });
  const [channel, thread_ts] = key.split('/') as [string, string];
  const body = new URLSearchParams({ token, channel, thread_ts, blocks: JSON.stringify(blocks) });
  const reply = await (await fetch('https://slack.com/api/chat.postMessage', { method: 'POST', body })).text();
  if (!JSON.parse(reply).ok) throw new Error(`Slack has refused the message: ${reply}`);
}

export const chatWith = (settings: ChatSettings, token: string) =>
  defineChat({
    name: 'slack',
    promptAuthors: true,
    settings: () => settings,
    async afterTurn({ flow, key }, { answer: { parts }, outcome }) {
      const say = (text: string, id?: string) => flow.step('post', () => post(token, key, text, id), { retries: 5 });
      if (outcome !== 'finished') return say(`The answer has ${outcome}.`);
      for (const part of parts.slice(parts.findLastIndex(({ type }) => type === 'step-start'))) {
        if (part.type === 'text' && part.text) await say(part.text);
        if (isToolUIPart(part) && part.state === 'approval-requested')
          await say(`${getToolName(part)} ${JSON.stringify(part.input)}`, part.approval.id);
      }
    },
  });

export async function fromSlack(chats: Chats, request: Request, signingSecret: string): Promise<Response> {
  const body = await request.text();
  const time = Number(request.headers.get('x-slack-request-timestamp'));
  const hmac = createHmac('sha256', signingSecret).update(`v0:${time}:${body}`).digest('hex');
  const [given, due] = [Buffer.from(request.headers.get('x-slack-signature') ?? ''), Buffer.from(`v0=${hmac}`)];
  const isSigned = given.length === due.length && timingSafeEqual(given, due);
  if (!isSigned || Math.abs(Date.now() / 1000 - time) > 300) return new Response(null, { status: 401 });
  const json = body.startsWith('payload=') ? new URLSearchParams(body).get('payload')! : body;
  const { challenge, event = {}, event_id, authorizations, user, actions: [click] = [] } = JSON.parse(json);
  if (click) await chats.approve(click.block_id, click.value, click.action_id === 'Approve', { subject: user.id });
  const { text, channel, ts, thread_ts = ts, bot_id, subtype } = event;
  if (text && !bot_id && [undefined, 'file_share', 'thread_broadcast'].includes(subtype)) {
    const tell = text.includes(`<@${authorizations[0].user_id}>`) ? chats.send : chats.add;
    await tell(`${channel}/${thread_ts}`, text, { subject: event.user, idempotencyKey: event_id });
  }
  return new Response(challenge);
}
