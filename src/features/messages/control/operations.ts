/** The channels that carry messages between homes. */

import { type ChannelStatus, notesOn } from '../../../base/reporting/channel-status.ts';
import { duration } from '../../../base/reporting/figures.ts';
import { printable } from '../../../base/reporting/printable.ts';
import type { CommandGroup } from '../../../control/command-group.ts';
import { defaultHome } from '../../../control/default-home.ts';
import { argument, flag, option, text, timeout } from '../../../control/field.ts';
import { type Operation, operation } from '../../../control/operation.ts';
import { channelInWords, homeInWords } from '../../../control/overview/words.ts';
import { plural, table } from '../../../control/text.ts';

const ofSender = {
  home: option('--home <name>', 'the home that sends the messages (default: the root, or a linked site itself)', text),
  timeoutMs: timeout(),
};

const operations: readonly Operation[] = [
  operation({
    name: 'channels list',
    access: 'administration',
    isReading: true,
    isDefault: true,
    summary: 'show how many messages wait for each other home, and which were lost',
    help: '\nA validator of the sending home also shows why they wait.',
    input: ofSender,
    run: (mesh, { home = defaultHome(mesh), ...options }, { signal }) =>
      mesh.homes.at(home).channels.list({ ...options, signal }),
    text: describeChannels,
  }),
  operation({
    name: 'channels acknowledge',
    access: 'administration',
    summary: 'end the warning about lost or forgotten messages to a home',
    input: { to: argument('<to>', "the name of the receiving home or site, or '' for the root", text), ...ofSender },
    async run(mesh, { to, home = defaultHome(mesh), ...options }, { signal }) {
      return { to, acknowledged: await mesh.homes.at(home).channels.acknowledge(to, { ...options, signal }) };
    },
    text: ({ to, acknowledged }) =>
      `The channel to ${homeInWords(to)} ${acknowledged ? 'no longer reports its' : 'has no'} losses.\n`,
  }),
  operation({
    name: 'channels discard',
    access: 'administration',
    summary: 'give up a blocking message, those without a home, or the backlog of a sender',
    help: '\nAn unknown home covers all agents of the kind whose keys have the same first segment. The name of a neighbour covers all that wait for it. Callers fail.',
    input: {
      receiver: argument('<receiver>', "the agent, run or neighbour that 'quorate channels' names", text),
      sentBy: option(
        '--sent-by',
        'take the name as a sending agent, action or workflow, and give up all that it has waiting',
        flag,
      ),
      ...ofSender,
    },
    async run(mesh, { receiver, home = defaultHome(mesh), ...options }, { signal }) {
      return { discarded: await mesh.homes.at(home).channels.discard(receiver, { ...options, signal }) };
    },
    text: ({ discarded }) => `Discarded ${plural(discarded, 'message')}.\n`,
  }),
];

export const channels: CommandGroup = {
  name: 'channels',
  summary: 'show the messages that wait between homes',
  section: 'mesh',
  operations,
};

function describeChannels(all: readonly ChannelStatus[]): string {
  if (all.length === 0) return 'That home has no channels. --home NAME shows those of another.\n';
  const rows = all.map((one) => [channelInWords(one), String(one.backlog), one.backlog ? duration(one.ageMs) : '–']);
  const notes = all.flatMap((one) => notesOn(one).map((note) => `${channelInWords(one)}: ${printable(note)}\n`));
  const drawn = table(['CHANNEL', 'BACKLOG', 'AGE'], rows);
  return notes.length === 0 ? drawn : `${drawn}\n${notes.join('')}`;
}
