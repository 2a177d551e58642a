/** What health says about the channels of one group. The findings are warnings, because a restart would not help. Pure. */

import {
  backlogInWords,
  type ChannelStatus,
  detailsOfLoss,
  detailsOfRefused,
  isLate,
  lossInWords,
  refusedInWords,
} from '../../../base/reporting/channel-status.ts';
import { type Finding, warn } from '../../../base/reporting/finding.ts';
import { printable } from '../../../base/reporting/printable.ts';
import { asWord } from '../../../base/terms.ts';
import { rootName } from '../../../work/homes/names.ts';

const andMore = (count: number): string => (count > 1 ? `; 'quorate channels' shows ${count - 1} more` : '');

export function commandFor({ from }: Pick<ChannelStatus, 'from'>, verb: string, name = ''): string {
  return `quorate channels ${verb} ${name === rootName ? "''" : asWord(name)}${from === rootName ? '' : ` --home ${from}`}`;
}

export const channelFindings = (statuses: readonly ChannelStatus[]): Finding[] => [
  ...ofBacklogs(statuses),
  ...ofRefused(statuses),
  ...ofLosses(statuses),
];

/** Warns of messages that are late. Only the advice names an agent, because the text `found` is sent to other homes. */
function ofBacklogs(statuses: readonly ChannelStatus[]): Finding[] {
  const late = statuses.filter(isLate).sort((a, b) => b.ageMs - a.ageMs);
  const [oldest] = late;
  if (oldest === undefined) return [];
  const { receiver, why = 'They are being sent.' } = oldest;
  const found = backlogInWords(oldest) + andMore(late.length);
  const wayOut =
    receiver === undefined ? '' : ` If the oldest can never arrive: ${commandFor(oldest, 'discard', receiver)}`;
  return [warn('channels', found, printable(`The messages are on disk, and go on by themselves. ${why}${wayOut}`))];
}

function ofRefused(statuses: readonly ChannelStatus[]): Finding[] {
  const all = statuses.filter(({ refused }) => refused !== undefined);
  const [status] = all;
  if (status?.refused === undefined) return [];
  const wayOut = commandFor(status, 'discard', status.refused.receiver);
  const advice = `${detailsOfRefused(status.refused)} They are on disk, and then go on by themselves. To give them up: ${wayOut}`;
  return [warn('channels', refusedInWords(status) + andMore(all.length), printable(advice))];
}

function ofLosses(statuses: readonly ChannelStatus[]): Finding[] {
  const all = statuses.flatMap((status) => status.losses.map((loss) => ({ status, loss })));
  const [first] = all;
  if (first === undefined) return [];
  const { status, loss } = first;
  const advice = `${detailsOfLoss(loss)} Bring the agents' data in line, and then run: ${commandFor(status, 'acknowledge', status.to)}`;
  return [warn('losses', lossInWords(status, loss) + andMore(all.length), printable(advice))];
}
