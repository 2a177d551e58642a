/** Reads the delayed messages from and to an agent, for `agents.inspect`. */
import * as v from 'valibot';
import type { AgentPlugin } from '../../../agents/durable/plugins.ts';
import { parseReply, unwrap } from '../../../protocols/store/store.ts';

const delayedSchema = v.object({
  messages: v.array(
    v.object({ id: v.string(), from: v.optional(v.string()), to: v.string(), action: v.string(), at: v.number() }),
  ),
  hasMore: v.boolean(),
});

export const showDelayed: AgentPlugin = {
  async detailsOf({ client }, agent, options) {
    const answer = await client.query({ kind: 'channels.delayedOf', agent }, options);
    const delayed = parseReply(delayedSchema, unwrap(answer));
    return delayed.messages.length === 0 ? {} : { delayed };
  },
};
