/** A page can call durable methods, but cannot host them: their drafts need asynchronous context. */
import { QuorateError } from '../../../../base/errors.ts';
import { hasDurableMethods } from '../../../../protocols/messaging/methods.ts';

export class DurableHost {
  runnerOf(): undefined {}

  committing(): undefined {}

  attach({ name: kind }: { readonly name: string }, handler: unknown): undefined {
    if (!hasDurableMethods(handler)) return;
    const text = `The kind '${kind}' has durable methods, which a browser cannot run. Define it in a server's process.`;
    throw new QuorateError('NOT_PERMITTED', text, { kind });
  }
}
