/** What each format has changed for messages and their channels. */
import { defineRules } from '../../../protocols/store/declare.ts';

export const messageRules = defineRules({
  /** Delayed messages are listed by agent, and a deleted agent's messages to itself are dropped. */
  delayIndex: 10,
  /** The limit on the channels of a link is a rate. */
  channelRates: 10,
  /** A message may wait for its number in a channel, so that senders can take turns. */
  turns: 10,
  /** A one-way message can expire, or replace an earlier one. */
  readings: 10,
  /** A delayed message that is refused keeps the place that it took when it was due. */
  dueTurns: 10,
  /** A call can be recalled, and its result then says whether it had begun. */
  recalls: 10,
  /** A hub has crews, a site keeps the roster of its own, and both carry sealed messages. */
  crews: 11,
});
