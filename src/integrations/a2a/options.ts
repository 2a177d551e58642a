/** The options of `a2aHandler`. */
import * as v from 'valibot';
import { checkCall, custom, functionOf, text, wholeFrom } from '../../base/checks/arguments.ts';
import { messageOf } from '../../base/errors.ts';
import type { Criteria } from '../../index.ts';

export interface A2aOptions {
  /**
   * The agents to serve: ids, or the criteria of `registry.query`. Default: none, or without `token` all that are
   * granted. `KIND@*` is any replica of a kind. An agent that criteria select is served only while it is registered.
   * Criteria select a durable agent only if they name its `id` or `kind`, or if the caller's grant covers it.
   */
  readonly agents?: readonly string[] | Criteria;
  /**
   * A secret that allows all served agents, as `Authorization: Bearer …`. The tokens of `mesh.access` work with or
   * without it. With `false`, anybody except web pages may call, and no token is read.
   */
  readonly token?: string | false | undefined;
  /**
   * The address at which clients reach this handler, for the cards: `https://example.com/a2a`. Default: that of the
   * request, if its host is an IP address or `localhost`.
   */
  readonly url?: string | undefined;
  /**
   * The method for messages that name no skill. Default: the agent's only described method, if it has one. A durable
   * agent needs this option.
   */
  readonly method?: string | undefined;
  /** How often an agent is started for one message, if processes die. With 1, the task fails instead. Default 3. */
  readonly attempts?: number;
  /** How long a task is kept after its last event, even if it waits for input. Default: a day. */
  readonly keepMs?: number;
  /** How long `SendMessage` waits. It then returns the task, which goes on. Default: five minutes. */
  readonly waitMs?: number;
  /** How many tasks this node works on at once. Default 64, as many as one agent takes. Others wait as `submitted`. */
  readonly concurrency?: number;
  /** How many requests and streams may be open. Default 1,024. */
  readonly maxRequests?: number;
  /** The largest request. Default: 4 MiB. */
  readonly maxBodyBytes?: number;
  /** With `false`, a message that comes again runs again. Default true. */
  readonly deduplicate?: boolean;
  /** Called when this node cannot take tasks. It keeps trying. Default: a warning of the process. */
  readonly onError?: (error: unknown) => void;
}

export type Settings = Required<Omit<A2aOptions, 'agents'>> & { readonly agents: A2aOptions['agents'] };

const day = 86_400_000;
const isIds = (given: unknown[]): boolean => given.every((id) => typeof id === 'string' && id !== '');

const schema = v.object({
  agents: v.optional(
    custom<object>((given) => {
      const isRight = Array.isArray(given) ? isIds(given) : typeof given === 'object' && given !== null;
      return isRight ? undefined : "must be a list of ids, such as ['translator'], or criteria";
    }),
  ),
  token: custom<string | false | undefined>((given) =>
    given === undefined || given === false || (typeof given === 'string' && /^[!-~]+$/.test(given))
      ? undefined
      : 'must be a secret of ASCII characters without spaces, or false to let anybody call',
  ),
  url: v.optional(
    custom<string>((given) =>
      typeof given === 'string' && /^https?:\/\/[^?#@]+$/.test(given) && URL.canParse(given)
        ? undefined
        : 'must be an address without a query, such as https://example.com/a2a',
    ),
  ),
  method: v.optional(text(256)),
  attempts: v.optional(wholeFrom(1, 10), 3),
  keepMs: v.optional(wholeFrom(1_000, 365 * day), day),
  waitMs: v.optional(wholeFrom(1, day), 300_000),
  concurrency: v.optional(wholeFrom(1, 10_000), 64),
  maxRequests: v.optional(wholeFrom(1, 1_000_000), 1_024),
  maxBodyBytes: v.optional(wholeFrom(1, 24 * 2 ** 20), 4 * 2 ** 20),
  deduplicate: v.optional(v.boolean('must be true or false'), true),
  onError: v.optional(functionOf<(error: unknown) => void>()),
});

const warn = (error: unknown): void => process.emitWarning(`This node cannot take A2A tasks now: ${messageOf(error)}`);

export function settingsOf(options: A2aOptions): Settings {
  const {
    agents = options.token === undefined ? undefined : [],
    url,
    method,
    onError = warn,
    ...others
  } = checkCall('a2aHandler', schema, { ...options, token: options.token });
  return {
    ...others,
    agents: agents as Settings['agents'],
    onError,
    method,
    url: url && new URL(url).href.replace(/\/+$/, ''),
  };
}
