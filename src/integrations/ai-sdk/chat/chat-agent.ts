/** A chat without state or hooks, hosted and served in one call. */
import type { ToolSet } from 'ai';
import * as v from 'valibot';
import { checkCall, functionOf } from '../../../base/checks/arguments.ts';
import { lenient } from '../../../base/forwarding.ts';
import type { Mesh } from '../../../index.ts';
import { chatOptions } from './config.ts';
import { defineChat } from './define-chat.ts';
import { served } from './serving.ts';
import type { ChatAgent, ChatAgentOptions, ChatContext, ChatSettings } from './types.ts';

const ofKind = v.optional(v.unknown());
const kindOptions = {
  idleMs: ofKind,
  deleteAfterIdleMs: ofKind,
  home: ofKind,
  replace: ofKind,
  placement: ofKind,
  requires: ofKind,
};
const chatArguments = v.object({ settings: functionOf(), ...chatOptions, ...kindOptions });

/**
 * Defines, hosts and serves a chat that has only settings. All that is said of {@link defineChat} holds, but for three
 * defaults: `files` is `'data-urls'`, and `stallMs` and `maxWaitMs` are `Infinity`. A kind can switch to `defineChat`
 * with open turns.
 *
 * @remarks
 * **A dev server** evaluates your module again after each edit, so pass `replace: true` here, and `reuse: true` to
 * `createMesh`. Next.js also needs `serverExternalPackages: ['quorate']`. The process must keep running between
 * requests, which rules out serverless functions.
 *
 * @example
 * const chats = chatAgent(mesh, 'chat', ({ key }) => ({ model, tools, instructions: `You help ${key}.` }));
 * const route = async (request: Request) => chats.respond(await userOf(request), request);
 * export { route as GET, route as POST, route as DELETE };
 */
export function chatAgent<Tools extends ToolSet = ToolSet>(
  mesh: Mesh,
  kind: string,
  settings: (context: ChatContext) => ChatSettings<Tools> | PromiseLike<ChatSettings<Tools>>,
  options: ChatAgentOptions = {},
): ChatAgent {
  checkCall('chatAgent', chatArguments, options, { settings });
  const {
    promptTurns,
    promptAuthors,
    overlap,
    maxMessageBytes,
    stallMs = Infinity,
    files = 'data-urls',
    maxWaitMs = Infinity,
    ...hosting
  } = options;
  // `settings` runs outside of steps, and may call agents.
  const hidden = { [lenient]: true };
  const definition = defineChat({
    name: kind,
    settings: ({ id, key, subject, alarms }) => settings({ id, key, subject, alarms }),
    promptTurns,
    promptAuthors,
    overlap,
    maxMessageBytes,
    stallMs,
    files,
    maxWaitMs,
    ...hidden,
  });
  const agents = mesh.agents.host(definition, hosting);
  return {
    ...served(mesh, definition, (key) => agents.get(key)),
    [Symbol.asyncDispose]: async () => agents[Symbol.asyncDispose](),
  };
}
