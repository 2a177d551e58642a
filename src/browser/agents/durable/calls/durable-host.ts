/** A page can call actions, but cannot host them: their drafts need asynchronous context. */

import type { AwakeAgent } from '../../../../agents/durable/calls/awake-agent.ts';
import { QuorateError } from '../../../../base/errors.ts';

export class DurableHost {
  runnerOf(): undefined {}

  committing(): undefined {}

  attach({ definition: { name: kind, actions, answers, vote, bid } }: AwakeAgent): undefined {
    if (Object.keys({ ...actions, ...answers }).length === 0 && (vote ?? bid) === undefined) return;
    const text = `The kind '${kind}' has actions, which a browser cannot run. Host it in a server's process.`;
    throw new QuorateError('NOT_PERMITTED', text, { kind });
  }
}
