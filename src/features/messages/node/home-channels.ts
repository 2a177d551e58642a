/** `mesh.homes.at(name).channels`. */
import * as v from 'valibot';
import { checkCall } from '../../../base/checks/arguments.ts';
import { QuorateError } from '../../../base/errors.ts';
import { homeOfNeighbour } from '../../../base/links/links.ts';
import type { HomeChannels } from '../../../node/health/mesh-homes.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import {
  givenName,
  orderingArguments,
  orderingOptions,
  parseReply,
  type Sent,
} from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { accepted, batchSize, type ChannelState, channelState } from '../channels/commands.ts';
import { endsOf } from '../channels/former-names.ts';
import { unitOfReceiver } from '../channels/rows.ts';
import { type Reasons, statusesOf, survey } from '../channels/survey.ts';

const acknowledgeArguments = v.object({ to: v.string('must be the name of a home'), ...orderingOptions });
const discardArguments = v.object({
  receiver: givenName,
  sentBy: v.optional(v.boolean('must be true or false')),
  ...orderingOptions,
});
const discardedPage = v.object({ count: v.number(), next: v.optional(v.number()) });

/** `drivers` say why messages wait, by the name of the home. This node has one only for a home that it validates. */
export const channelsOf = (home: Home, drivers: ReadonlyMap<string, Reasons>): HomeChannels => ({
  async list(options) {
    checkCall('list', orderingArguments, options);
    return statusesOf(home.store, await survey(home.store, options), drivers.get(home.name));
  },

  async acknowledge(to, options) {
    checkCall('acknowledge', acknowledgeArguments, options, { to });
    const dismiss = async (name: string): Promise<boolean> =>
      accepted(await home.store.client.submit({ kind: 'channels.dismiss', to: name }, options)) === true;
    if (await dismiss(to)) return true;
    const { losses } = await survey(home.store, options);
    return losses.some((loss) => loss.to === homeOfNeighbour(to)) && dismiss(homeOfNeighbour(to));
  },

  async discard(receiver, options) {
    checkCall('discard', discardArguments, options, { receiver });
    if (options?.sentBy) return discardSent(home, receiver, options);
    const { store, name: from } = home;
    const countOf = async (command: Sent): Promise<number> =>
      Number(accepted(await store.client.submit(command, options)));
    const discardAll = async (to?: string): Promise<number> => {
      const count = await countOf({ kind: 'channels.discard', unit: unitOfReceiver(receiver), from, to });
      return count < batchSize ? count : count + (await discardAll(to));
    };
    const { states } = await survey(store, options);
    const toNeighbour = states.filter(
      ({ channel, backlog, refused }) =>
        endsOf(channel[0]).home === homeOfNeighbour(receiver) && (backlog > 0 || refused),
    );
    if (toNeighbour.length > 0) {
      const reasons = drivers.get(from);
      if (reasons === undefined || reasons.linkTo(homeOfNeighbour(receiver))?.isUp) throw notAbandoned(receiver);
      return abandon(home, toNeighbour, options);
    }
    let total = 0;
    for (const { channel } of states.filter(({ refused }) => refused)) total += await discardAll(channel[0]);
    if (total > 0) return total;
    for (const { channel, version } of states.filter((state) => state.receiver === receiver))
      total += await countOf({ kind: 'channels.skip', channel, version, from, receiver });
    // If the message that blocked a channel was skipped, the receiver's later messages can pass, and must be kept.
    return total > 0 ? total : discardAll();
  },
});

function notAbandoned(site: string): QuorateError {
  const text = `Nothing was discarded. Only a validator of this site can give up all messages for the neighbour '${site}', and only while that is out of reach.`;
  return new QuorateError('CONFLICT', text, { link: site });
}

/** Ends channels as if their receiver were forgotten. Resolves with the number of messages that they had. */
async function abandon(home: Home, states: readonly ChannelState[], options?: OrderingOptions): Promise<number> {
  const { store, name: from } = home;
  for (const { channel } of states) {
    const read = async (): Promise<ChannelState | undefined> =>
      parseReply(
        v.optional(channelState),
        accepted(await store.client.query({ kind: 'channels.get', channel }, options)),
      );
    for (let state = await read(); state !== undefined; state = await read())
      accepted(await store.client.submit({ kind: 'channels.abandon', channel, version: state.version, from }, options));
  }
  return states.reduce((sum, { backlog, refused }) => sum + backlog + (refused?.count ?? 0), 0);
}

async function discardSent({ store, name: from }: Home, sender: string, options: OrderingOptions): Promise<number> {
  const submit = async (command: Sent): Promise<unknown> => accepted(await store.client.submit(command, options));
  let total = 0;
  let before: number | undefined;
  do {
    const { count, next } = parseReply(
      discardedPage,
      await submit({ kind: 'channels.discardSent', sender, from, before }),
    );
    total += count;
    before = next;
  } while (before !== undefined);
  // The list of refused messages sheds the discarded ones only in a retry.
  for (const { channel, refused } of total === 0 ? [] : (await survey(store, options)).states)
    for (let left = refused?.count ?? 0; left > 0; left -= batchSize) await submit({ kind: 'channels.retry', channel });
  return total;
}
