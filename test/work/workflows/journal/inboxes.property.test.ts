/** The messages of three senders and plain calls at one agent, while some step aside, come back or are cancelled. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { StatesReducer } from '../../../../src/agents/shared/states/reducer.ts';
import { encodeValue } from '../../../../src/base/encoding/codec.ts';
import type { Value } from '../../../../src/base/value.ts';
import { createJournal } from '../../../../src/features/journal.ts';
import type { ChannelState, RowsPage } from '../../../../src/features/messages/channels/commands.ts';
import { ChannelsReducer } from '../../../../src/features/messages/channels/reducer.ts';
import { messagesService } from '../../../../src/features/messages/service.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { runs } from '../../../simulation/seeds.ts';
import { day, Journals, nodes, type Owned } from './journals.ts';

const agent = 'box/a';
const input = encodeValue(0);
const verbs = ['send', 'send', 'send', 'call', 'end', 'end', 'refuse', 'resume', 'cancel', 'renew', 'delete'] as const;
const scripts = fc.array(fc.tuple(fc.constantFrom(...verbs), fc.nat(8)), { maxLength: 50, size: 'max' });

interface Open {
  readonly id: string;
  readonly from?: string;
  isStuck?: boolean;
}

class Box {
  readonly journals = new Journals(
    new CoordinationMachine([createJournal(), new StatesReducer(messagesService.agentRows), new ChannelsReducer()]),
  );
  /** In the order of arrival. */
  open: Open[] = [];
  serial = 0;
  token = this.take();

  say(command: object): Value {
    const answer = this.journals.say(0, command as Value);
    expect(answer).toHaveLength(1);
    return answer[0];
  }

  take(): number {
    const command = { kind: 'states.take', turn: [1, 1], attempt: ++this.serial, id: agent, of: 'box', mode: 'create' };
    return (this.say(command) as { token: number }).token;
  }

  send(from: string, count: number, subject?: string): void {
    const sender = { home: '', run: 'run', agent: from };
    const ids = Array.from({ length: count }, () => `${agent}/put:${++this.serial}~m`);
    const messages = ids.map((id) => ({ kind: 'call', id, agent, method: 'put', input, subject, sender }));
    this.say({ kind: 'journal.receive', home: '', messages });
    this.open.push(...ids.map((id) => ({ id, from })));
  }

  get owned(): Owned[] {
    return this.journals.all<Owned>({ kind: 'journal.owned', node: nodes[0], agent: true }, 'runs');
  }

  append(entry: object, takesTurns = false): void {
    const [id, , , token] = this.owned[0] as Owned;
    this.say({ kind: 'journal.append', id, token, entries: [entry], claim: true, terms: { version: 1, takesTurns } });
  }

  remove(one: Open): void {
    this.open = this.open.filter((other) => other !== one);
  }
}

function act(box: Box, verb: (typeof verbs)[number], pick: number, takesTurns: boolean): void {
  const subject = [undefined, 'ada', 'bob'][Math.floor(pick / 3)];
  const running = box.open.find(({ id }) => id === box.owned[0]?.[0]);
  const picked = box.open.filter((one) => one !== running).at(pick % 3);
  // Seldom, there are more messages than one command can delete.
  if (verb === 'send') box.send(`shop/${pick % 3}`, box.serial === 5 && pick === 0 ? 70 : 1, subject);
  else if (verb === 'call') {
    const id = `${agent}/put:${++box.serial}`;
    const start = { id, workflow: 'box.put', input, subject, takesTurns: takesTurns || undefined };
    box.say({ kind: 'journal.start', ...start, agent: [agent, box.token, 1] });
    box.open.push({ id });
  } else if ((verb === 'end' || verb === 'renew') && running !== undefined) {
    const entry = verb === 'end' ? { kind: 'ended', name: 'done' } : { kind: 'continued', value: input, unread: [] };
    box.append(entry, takesTurns);
    box.remove(running);
    if (verb === 'renew') box.open.push({ ...running });
  } else if (verb === 'refuse' && running?.from !== undefined) {
    box.append({ kind: 'refused', stepsAside: true }, takesTurns);
    running.isStuck = true;
  } else if ((verb === 'resume' || verb === 'cancel') && picked !== undefined) {
    box.say({ kind: 'journal.tell', id: picked.id, what: verb });
    picked.isStuck = false;
    if (verb === 'cancel') box.remove(picked);
  } else if (verb === 'delete' && pick < 3) {
    box.say({ kind: 'states.delete', id: agent });
    box.open = [];
    box.token = box.take();
  }
  if (running !== undefined && box.open.includes(running) && !running.isStuck)
    expect(box.owned[0]?.[0]).toBe(running.id);
}

it('one call runs, and stays first; each sender keeps its order, and holds up nobody else', async () => {
  const property = fc.property(scripts, fc.boolean(), (script, takesTurns) => {
    const box = new Box();
    let isByArrival = !takesTurns;
    for (const [verb, pick] of script) {
      act(box, verb, pick, takesTurns);
      const { open, owned } = box;
      isByArrival &&= !open.some(({ isStuck }) => isStuck);
      const firsts = open.filter((one) => one.from === undefined || open.find(({ from }) => from === one.from) === one);
      const able = firsts.filter(({ isStuck }) => !isStuck).map(({ id }) => id);
      expect(owned).toHaveLength(Math.min(1, able.length));
      for (const [id] of owned) expect(isByArrival ? able.slice(0, 1) : able).toContain(id);
      expect(box.journals.list({ agent, open: true }).map(({ id }) => id)).toEqual(open.map(({ id }) => id).reverse());
    }
    box.say({ kind: 'states.delete', id: agent });
    for (const ms of [0, day]) box.journals.catchUp(ms);
    expect(box.journals.keys().filter((key) => /^journal\.(?!used|turnKind)/.test(key))).toEqual([]);
  });
  await fc.assert(property, { numRuns: runs(200) });
});

it('no follower ends behind a message that is retried', () => {
  const box = new Box();
  box.send('shop/0', 3);
  const ofOwned = () => {
    const [id, , , token] = box.owned[0] as Owned;
    return { kind: 'journal.append', id, token, claim: true };
  };
  const answer = box.say({ ...ofOwned(), entries: [{ kind: 'ended', name: 'done' }], preview: 1 });
  const [, , , , [[number]]] = answer as [Value, Value, Value, Value, [[number]]];
  const entries = [
    { kind: 'failing' },
    { kind: 'ended', name: 'failed', retry: { retries: 1, backoffMs: 1_000, reused: 0 } },
  ];
  const end = { ...ofOwned(), entries };
  expect(box.journals.say(0, { ...end, followers: [{ number, state: 'done' }] })).toContain('CONFLICT');
  box.say(end);
  expect(box.owned).toEqual([]);
});

it('a call that a restored caller repeats runs once, and answers the latest wait', () => {
  const box = new Box();
  const call = (run: number) => {
    const sender = { home: 'shop', run: 'till/shop/sell:1', call: [run, 0] };
    const messages = [{ kind: 'call', id: `${agent}/put:1~m`, agent, method: 'put', input, sender }];
    box.say({ kind: 'journal.receive', home: '', messages });
  };
  call(1);
  call(2);
  box.append({ kind: 'ended', name: 'done' });
  call(3);
  expect(box.owned).toEqual([]);
  box.say({ kind: 'states.delete', id: agent });
  call(4);
  const channel = ['shop', 'results'];
  const { version } = box.journals.ask({ kind: 'channels.get', channel }) as ChannelState;
  const page = box.journals.ask({ kind: 'channels.read', channel, version, after: 0, until: 9 }) as RowsPage;
  expect(page.envelopes.map(({ message }) => message)).toMatchObject([
    { call: [2, 0], state: 'done' },
    { call: [3, 0], state: 'done' },
    { call: [4, 0], state: 'deleted' },
  ]);
});
