/** Reads when an import last wrote an agent, for `agents.inspect`. */
import * as v from 'valibot';
import type { AgentPlugin } from '../../../agents/durable/plugins.ts';
import { parseReply, unwrap } from '../../../protocols/store/store.ts';

export const showImportedAt: AgentPlugin = {
  async detailsOf({ client }, name, options) {
    const answer = await client.query({ kind: 'imports.look', place: { type: 'agent', name } }, options);
    const { imported } = parseReply(v.object({ imported: v.optional(v.tuple([v.number()])) }), unwrap(answer));
    return imported === undefined ? {} : { importedAt: imported[0] };
  },
};
