/** The service of messages: the channels that carry them between homes, and that keep the delayed ones. */

import * as v from 'valibot';
import { byRun, internal, ofName, ofNames, open, unlessValidator } from '../../agents/shared/guard/checks.ts';
import { guardsOf } from '../../agents/shared/guard/guard.ts';
import { defineService } from '../../node/service.ts';
import type { Needs } from '../../node/service-parts.ts';
import type { Inventory, SubjectData } from '../../node/subjects/inventory.ts';
import { validatorJobs } from '../../node/wiring/between-homes.ts';
import { bytes } from '../../protocols/store/declare.ts';
import { unwrap } from '../../protocols/store/store.ts';
import { EndingsReducer } from '../../work/endings/reducer.ts';
import { servedBy } from '../../work/homes/homes.ts';
import { kindAbove } from '../../work/host-lists.ts';
import { isFromHome, message } from '../../work/workflows/journal/rows/message.ts';
import { hasSentToItself, hasWaitingMessages } from './channels/by-agent.ts';
import type { ChannelCommand, Leftover } from './channels/commands.ts';
import { survey } from './channels/survey.ts';
import { ConvertingChannelsReducer } from './migrate/delay-index.ts';
import { showDelayed } from './node/delayed.ts';
import { ChannelDrivers } from './node/drivers.ts';
import type { CutCommand } from './validator/callees.ts';
import type { MessageCommand } from './validator/commands.ts';
import { endingMessages, withMessages } from './validator/endings.ts';
import { hasSubscriptions } from './validator/subscriptions.ts';

/**
 * Returns the runs and agents in whose name a delivered message acts. A kind that names its hosts lives in the root, so
 * a genuine message from another home never acts for it.
 */
function namesSpokenFor({ message: given }: { readonly message: unknown }): readonly string[] {
  if (!v.is(message, given)) return [];
  if (given.kind === 'result') return [given.id];
  if (given.kind !== 'call' && given.kind !== 'cancel') return [];
  const { id, agent } = given;
  const callee = isFromHome(id) && kindAbove(id) === kindAbove(agent) ? [] : [id, agent];
  return given.kind === 'call' ? [...callee, given.sender.agent ?? given.sender.run] : callee;
}

const namesInLeftover = (leftover: Leftover): readonly string[] =>
  'call' in leftover && leftover.call !== undefined ? namesSpokenFor(leftover.call) : [];

const guards = guardsOf<ChannelCommand | MessageCommand | CutCommand>({
  'journal.receive': internal,
  'journal.bounce': internal,
  'journal.post': internal,
  'journal.cut': (command, sender) => unlessValidator(sender, byRun(command, sender)),

  'channels.post': internal,
  'channels.amend': internal,
  'channels.dropOwn': internal,
  'channels.discard': ({ unit }, sender) => unlessValidator(sender, ofName(unit, sender)),
  'channels.skip': ({ receiver }, sender) => unlessValidator(sender, ofName(receiver, sender)),
  // No group knows the validators of another. So any member may deliver what a home could have sent.
  'channels.deliver': ({ envelopes }, sender) => ofNames(envelopes.flatMap(namesSpokenFor), sender),
  'channels.adopt': ({ leftovers }, sender) => ofNames(leftovers.flatMap(namesInLeftover), sender),
  // The reducer checks the hosts of each message.
  'channels.discardSent': open,
  'channels.discardDelayed': open,
  'channels.dismiss': open,
  'channels.retry': open,
  // The reducer takes these only from validators.
  'channels.route': open,
  'channels.return': open,
  'channels.acknowledge': open,
  'channels.replace': open,
  'channels.abandon': open,
  'channels.number': open,
});

const messageSchema = v.optional(v.object({ name: v.string(), value: v.optional(bytes()) }));

const askFor = (inventory: Inventory, id: string) =>
  inventory.ask({ kind: 'endings.message', of: inventory.subject, id }, messageSchema);

const messageData: SubjectData = {
  type: 'message',
  stage: 'work',
  async *find(inventory) {
    for await (const [key] of inventory.things('message')) {
      const found = await askFor(inventory, key);
      if (found !== undefined) yield { item: { type: 'message', name: found.name, key }, isOwn: true };
    }
  },
  async *read(inventory, { key = '' }) {
    const stored = (await askFor(inventory, key))?.value;
    if (stored !== undefined) yield await inventory.home.store.client.loadValue(stored, inventory.options);
  },
  async remove({ home, subject, options }, { key }) {
    unwrap(await home.store.client.repeat({ kind: 'endings.erase', of: subject, id: key }, options));
    return true;
  },
};

export const messagesService = defineService({
  name: 'messages',
  reducers: () => [new ConvertingChannelsReducer()],
  extend: (reducer) => (reducer instanceof EndingsReducer ? withMessages(reducer) : undefined),
  guards,
  agentRows: [
    { exist: hasSubscriptions, droppedBy: 'journal.drop', keepsAs: 'subscriptions' },
    { exist: hasSentToItself, droppedBy: 'channels.dropOwn', keepsAs: 'messages', keep: hasWaitingMessages },
  ],
  endingPass: endingMessages,
  start({ lifecycle }, { homes, coordination, agentPlugins }: Needs<'homes' | 'coordination' | 'agentPlugins'>) {
    agentPlugins.push(showDelayed);
    const channels = new ChannelDrivers(homes);
    const whileValidator = validatorJobs(lifecycle, coordination.groups);
    for (const home of servedBy(homes)) whileValidator(home, () => channels.drive(home));
    return { channels };
  },
  findings: ({ channels, homes }) => channels.findingsIn(homes.root),
  homeFindings: ({ channels, homes }) => (homes.own === undefined ? [] : channels.findingsIn(homes.own)),
  subjectData: [messageData],
  unsent: {
    async inGroup(state) {
      const { states, held } = await survey(state);
      // A group's channel to itself keeps the delayed messages.
      const outgoing = states.filter(({ channel: [to] }) => to !== state.home);
      const count = outgoing.reduce((sum, { backlog, refused }) => sum + backlog + (refused?.count ?? 0), 0);
      return { noun: 'message', count: count + (held?.backlog ?? 0) };
    },
  },
});
