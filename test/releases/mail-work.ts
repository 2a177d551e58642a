/** Messages in each state, an open round and the backlog of a site, for a node of da49738e or later. Keys are tags. */
import assert from 'node:assert/strict';
import { hourMs, longWait, type Node, until } from './contents.ts';
import { byKeyIn } from './earlier-agents.ts';

/** Its action fails for the item 'failed', until the map 'mended' has its key. */
const inboxOf = ({ mesh, quorate }: Node) =>
  quorate.defineAgent({
    name: 'inbox',
    state: { items: [] as string[] },
    actions: {
      async take({ state, flow, key }, item: string) {
        if (item === 'first') await flow.approve('go', key);
        if (item === 'failed') {
          await flow.step('check', async () => {
            if (!(await mesh.coordination.map('mended').get(key, longWait)))
              throw new quorate.NonRetryableError('Bad.');
          });
        }
        state.items.push(item);
      },
      follow: ({ subscribe, key }) => subscribe(`news-${key}`, 'take', { from: 'start' }),
    },
    answers: { mood: () => 'fine' },
    queries: { items: ({ state }) => state.items },
    clients: ['take'],
  });

const senderOf = (node: Node) =>
  node.quorate.defineAgent({
    name: 'sender',
    actions: {
      post({ send, key }) {
        const to = send(inboxOf(node), key);
        to.take('delayed', { delayMs: hourMs });
        for (const item of ['failed', 'first', 'waiting']) to.take(item);
      },
      async poll({ flow, key }) {
        await flow.call(inboxOf(node), `${key}-reader`).follow();
        const participants = [`inbox/${key}-reader`, { subject: key }];
        const { answers } = await flow.ask('mood', { participants, deadlineMs: hourMs });
        return answers.map((answer) => (answer.state === 'answered' ? answer.value : answer.state));
      },
    },
  });

const kioskOf = (node: Node) =>
  node.quorate.defineAgent({
    name: 'kiosk',
    home: byKeyIn(node.quorate),
    actions: { sell: ({ send }, item: string) => send(inboxOf(node), 'sales').take(item) },
  });

const runOf = ({ mesh }: Node, tag: string, sort: 'failed' | 'asking') =>
  until(async () => {
    const runs = await mesh.workflows.list({ agent: `inbox/${tag}`, ...longWait });
    const found = runs.find(({ state, waitsFor }) =>
      sort === 'failed' ? state === sort : waitsFor[0]?.question === tag,
    );
    return found && mesh.workflows.get(found.id);
  });

const roundOf = ({ mesh }: Node, subject: string) =>
  until(async () => (await mesh.rounds.list({ subject, ...longWait }))[0]);

async function expectItems(node: Node, [key, ...expected]: readonly [key: string, ...items: string[]]): Promise<void> {
  const read = () => node.mesh.agents.get(inboxOf(node), key).items(undefined, longWait);
  await until(async () => (await read()).length >= expected.length);
  assert.deepEqual(await read(), expected);
}

async function hostMail(node: Node): Promise<void> {
  node.mesh.agents.host(inboxOf(node));
  node.mesh.agents.host(senderOf(node));
}

/** Leaves a delayed, a failed, a begun and a waiting message, a subscription, and a round that lacks a person's answer. */
async function openMail(node: Node, tag: string): Promise<void> {
  const sender = node.mesh.agents.get(senderOf(node), tag);
  await sender.post(undefined, longWait);
  await runOf(node, tag, 'asking');
  await sender.poll.start(undefined, { idempotencyKey: 'poll', ...longWait });
  await roundOf(node, tag);
  await node.mesh.streams.get(`news-${tag}-reader`).append('old');
  await expectItems(node, [`${tag}-reader`, 'old']);
}

/** Finishes all but the delayed message. */
async function finishMail(node: Node, tag: string, rerun: { newKeys?: true } = {}): Promise<void> {
  const { agents, coordination, rounds, streams } = node.mesh;
  await (await runOf(node, tag, 'asking')).approve('go', true, longWait);
  await expectItems(node, [tag, 'first', 'waiting']);
  await coordination.map('mended').set(tag, true, longWait);
  await (await runOf(node, tag, 'failed')).rerun({ ...longWait, ...rerun });
  await expectItems(node, [tag, 'first', 'waiting', 'failed']);
  await rounds.answer((await roundOf(node, tag)).id, 'well', { subject: tag, ...longWait });
  assert.deepEqual(await agents.get(senderOf(node), tag).poll.attach('poll').result(longWait), ['fine', 'well']);
  await streams.get(`news-${tag}-reader`).append('new');
  await expectItems(node, [`${tag}-reader`, 'old', 'new']);
}

export const mailSteps = {
  hostMail,
  openMail,
  finishMail,
  /** While a validator is old, a rerun needs `newKeys`. */
  finishMailWhileMixed: (node: Node, tag: string) => finishMail(node, tag, { newKeys: true }),
  expectItems,
  inviteKiosk: ({ mesh }: Node) => mesh.links.invite('corner', { grant: { agents: ['inbox/sales'] } }),
  /** Needs d0f56c56 or later. */
  async keyForKiosks({ mesh }: Node) {
    await mesh.links.grants.set('kiosks', { agents: ['inbox/sales'] });
    return mesh.links.enrolment.createKey('kiosks', { grant: 'kiosks', maxSites: 1 });
  },
  hostKiosk: async (node: Node) => void node.mesh.agents.host(kioskOf(node)),
  sellAtKiosk: (node: Node, item: string) => node.mesh.agents.get(kioskOf(node), 'corner').sell(item, longWait),
};
