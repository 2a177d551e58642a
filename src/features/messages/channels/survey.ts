/** Reads all channels of a group, and sums them up for operators. */
import * as v from 'valibot';
import { plainNameOf } from '../../../base/links/links.ts';
import type { ChannelStatus, DroppedMessages } from '../../../base/reporting/channel-status.ts';
import type { Value } from '../../../base/value.ts';
import type { ReadOptions } from '../../../protocols/store/options.ts';
import { parseReply, type Store } from '../../../protocols/store/store.ts';
import type { LinkState } from './carrier.ts';
import {
  accepted,
  type ChannelKey,
  type ChannelState,
  channelState,
  droppedCounts,
  heldState,
  type Loss,
  loss,
  pageSize,
} from './commands.ts';
import { endsOf } from './former-names.ts';

export interface Survey {
  readonly states: readonly ChannelState[];
  readonly losses: readonly Loss[];
  readonly held?: v.InferOutput<typeof heldState> | undefined;
  readonly dropped?: DroppedMessages | undefined;
}

/** Why messages wait. Only a node that has tried to pass them on knows that. */
export interface Reasons {
  whyWaiting(channel: ChannelKey): string | undefined;
  whyHeld(): string | undefined;
  linkTo(home: string): LinkState | undefined;
}

export async function survey({ client }: Pick<Store, 'client'>, options?: ReadOptions): Promise<Survey> {
  async function all<Item>(kind: string, item: v.GenericSchema<Item>, keyOf: (last: Item) => Value): Promise<Item[]> {
    const next = (page: Item[]): Value => (page.length === pageSize ? keyOf(page.at(-1) as Item) : undefined);
    return (await Array.fromAsync(client.pages({ kind }, v.array(item), next, options))).flat();
  }
  return {
    states: await all('channels.list', channelState, ({ channel }) => channel),
    losses: await all('channels.losses', loss, ({ to, kind }) => [to, kind]),
    held: parseReply(v.optional(heldState), accepted(await client.query({ kind: 'channels.held' }, options))),
    dropped: parseReply(droppedCounts, accepted(await client.query({ kind: 'channels.dropped' }, options))),
  };
}

/** Returns one status for each receiving home, whose lanes an operator need not tell apart. */
export function statusesOf({ home: from, clock }: Store, found: Survey, reasons: Reasons | undefined): ChannelStatus[] {
  const now = clock.wallNow();
  // A date in the future is from before a correction. It must not make an old backlog look new.
  const ageOf = (since = now): number => Math.round(Math.abs(now - since));
  const states = Map.groupBy(found.states, ({ channel: [to] }) => endsOf(to).home);
  const losses = Map.groupBy(found.losses, ({ to }) => to);
  const statuses = [...new Set([...states.keys(), ...losses.keys()])].sort().map((to): ChannelStatus => {
    const waiting = states.get(to)?.filter(({ backlog }) => backlog > 0) ?? [];
    const [oldest] = waiting.toSorted((a, b) => ageOf(b.since) - ageOf(a.since));
    const refused = states.get(to)?.find((state) => state.refused)?.refused;
    const dropped = states.get(to)?.find((state) => state.dropped)?.dropped;
    const link = reasons?.linkTo(to);
    return {
      from,
      to: plainNameOf(to),
      ...(link && {
        link: { name: link.peer, isUp: link.isUp, ...(link.courierNews !== undefined && { hasCourier: true }) },
      }),
      ...(refused && { refused }),
      ...(dropped && { dropped }),
      receiver: oldest?.receiver,
      backlog: waiting.reduce((sum, { backlog }) => sum + backlog, 0),
      ageMs: ageOf(oldest?.since),
      why: oldest && reasons?.whyWaiting(oldest.channel),
      losses: losses.get(to)?.map(({ to: _, ...rest }) => rest) ?? [],
    };
  });
  if (found.dropped !== undefined)
    statuses.push({ from, to: from, backlog: 0, ageMs: 0, why: undefined, dropped: found.dropped, losses: [] });
  if (found.held === undefined) return statuses;
  const { backlog, since, unit: receiver } = found.held;
  const why = reasons?.whyHeld();
  return [...statuses, { from, to: undefined, receiver, backlog, ageMs: ageOf(since), why, losses: [] }];
}
