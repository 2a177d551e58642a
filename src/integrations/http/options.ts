/** The options of `httpHandler`, and their defaults. */
import type { Server } from 'node:http';
import { Server as NetServer } from 'node:net';
import * as v from 'valibot';
import { refuseUnknown } from '../../base/checks/arguments.ts';
import { QuorateError } from '../../base/errors.ts';
import { milliseconds, wholeFrom } from '../../control/field.ts';

export interface HttpOptions {
  /**
   * A secret of at least 16 characters that allows every route, sent as `Authorization: Bearer …`. The tokens of
   * `mesh.access` are always accepted, and without this option they are the only ones.
   */
  readonly token?: string;
  /**
   * What stands before `/v1/` in the paths that the handler gets, such as `/mesh`, or `''`. Each route then has only one
   * path. Default: any prefix.
   */
  readonly prefix?: string | undefined;
  /** Whether a route is also served with a slash at its end, instead of a redirect. Default: true without `prefix`. */
  readonly trailingSlash?: boolean | undefined;
  /** Whether clients may also administer the mesh, for example change its validators. Default false. */
  readonly admin?: boolean | undefined;
  /** The origins whose pages may use the API, such as `https://app.example`. Default: none. */
  readonly origins?: readonly string[] | undefined;
  /** The largest request body. All bodies in progress may have four times this size. Default: 128 MiB. */
  readonly maxBodyBytes?: number | undefined;
  /** How many requests may be in progress, including open streams. Default 1,024. More get status 429. */
  readonly maxRequests?: number | undefined;
  /** How many requests may begin in a second. Default 5,000. More get status 429. */
  readonly requestsPerSecond?: number | undefined;
  /**
   * The longest wait for a reply that is not streamed. Default: 10 minutes. Then the status is 504. A request with a
   * longer `timeoutMs` gets 400.
   */
  readonly maxWaitMs?: number | undefined;
  /** How often a quiet stream sends a heartbeat. Default 15,000. */
  readonly heartbeatMs?: number | undefined;
  /** How long an `Idempotency-Key` is kept after its first use. Default: 24 hours. */
  readonly keepKeysMs?: number | undefined;
  /** Receives the errors that no client is told, such as a reply that was not stored. Default: a process warning. */
  readonly onError?: ((error: Error) => void) | undefined;
}

type Filled = { readonly [Name in keyof HttpOptions]-?: Exclude<HttpOptions[Name], undefined> };
type Unfilled = 'prefix' | 'token' | 'trailingSlash';
export type Settings = Omit<Filled, Unfilled> & Pick<HttpOptions, Unfilled>;

const secret = 'must be a secret of at least 16 ASCII characters, without spaces';
const aPrefix = "must be a path such as /mesh, without a slash at its end, or ''";
const someOrigins = 'must be origins such as https://app.example, without a path';
export const anOrigin = (problem: string): v.GenericSchema<unknown, string> =>
  v.pipe(
    v.string(problem),
    v.check((origin) => URL.parse(origin)?.origin === origin, problem),
  );
export const aServer = v.custom<Server>(
  (given) => given instanceof NetServer,
  'must be a server of node:http or node:https, such as the result of app.listen()',
);
export const count = (fallback: number): v.GenericSchema<unknown, number> => v.optional(wholeFrom(1).schema, fallback);
const warn: Settings['onError'] = (error) => process.emitWarning(error);

export const entries = {
  // A variable that is not set is a mistake.
  token: v.exactOptional(v.pipe(v.string(secret), v.regex(/^[!-~]{16,}$/, secret))),
  prefix: v.optional(v.pipe(v.string(aPrefix), v.regex(/^(\/[^/?#\s]+)*$/, aPrefix))),
  trailingSlash: v.optional(v.boolean('must be true or false')),
  admin: v.optional(v.boolean('must be true or false'), false),
  origins: v.optional(v.array(anOrigin(someOrigins), someOrigins), []),
  maxBodyBytes: count(128 * 1024 * 1024),
  maxRequests: count(1_024),
  requestsPerSecond: count(5_000),
  maxWaitMs: v.optional(milliseconds.schema, 600_000),
  heartbeatMs: v.optional(milliseconds.schema, 15_000),
  keepKeysMs: count(24 * 3_600_000),
  onError: v.optional(v.function('must be a function'), () => warn as () => void),
} satisfies Record<keyof HttpOptions, unknown>;

export const settingsOf = (options: HttpOptions): Settings => checkOptions('httpHandler', entries, options);

/** Throws `INVALID_ARGUMENT`. The message never contains the token. */
export function checkOptions<Entries extends v.ObjectEntries>(
  of: string,
  known: Entries,
  options: object,
): v.InferOutput<v.ObjectSchema<Entries, undefined>> {
  refuseUnknown(of, options, Object.fromEntries(Object.keys(known).map((name) => [name, true])));
  const parsed = v.safeParse(v.object(known), { ...options });
  if (parsed.success) return parsed.output;
  const problems = parsed.issues.map((issue) => [v.getDotPath(issue), issue.message]);
  const list = problems.map((problem) => problem.join(' ')).join('; ');
  throw new QuorateError(
    'INVALID_ARGUMENT',
    `The options of ${of === 'httpHandler' ? 'the HTTP API' : of} are not valid: ${list}.`,
    {
      fields: Object.fromEntries(problems),
    },
  );
}
