/** The schemas for the arguments of `registerA2a`, and for the input of `send`. */
import * as v from 'valibot';
import { custom, functionOf, wholeFrom } from '../../base/checks/arguments.ts';
import { isPlainHttp } from './remote-link.ts';

const webAddress = custom<string | URL>((given) => {
  const url = URL.parse(String(given));
  return url && isPlainHttp(url)
    ? undefined
    : "must be an http or https URL, without a password: use 'token' or 'headers'";
});
const isFunction = (given: unknown): boolean => typeof given === 'function';

// No message here may quote a value.
export const registerArguments = v.object({
  url: webAddress,
  token: v.optional(
    custom((given) =>
      (typeof given === 'string' && given) || isFunction(given) ? undefined : 'must be text or a function',
    ),
  ),
  headers: v.optional(
    custom((given) =>
      isFunction(given) ||
      (given?.constructor === Object && Object.values(given).every((one) => typeof one === 'string'))
        ? undefined
        : 'must be a plain object of texts, or a function',
    ),
  ),
  origins: v.optional(v.array(webAddress, 'must be a list of URLs')),
  maxBytes: v.optional(wholeFrom(1, 2 ** 29)),
  fetch: v.optional(functionOf()),
  id: v.optional(v.string('must be text')),
  metadata: v.optional(v.looseObject({}, 'must be an object')),
  reconnectMs: v.optional(wholeFrom(1, 3_600_000)),
  onCancelFailed: v.optional(functionOf()),
  signal: v.optional(v.instance(AbortSignal, 'must be an AbortSignal')),
});

/** Models fill unused fields with null or empty text. */
const optionalText = v.pipe(
  v.nullish(v.string()),
  v.transform((text) => text || undefined),
);
export const sendInput = v.pipe(
  v.unknown(),
  v.transform((given) => (typeof given === 'string' ? { text: given } : given)),
  v.strictObject(
    v.partial(
      v.object({
        text: optionalText,
        data: v.unknown(),
        taskId: optionalText,
        contextId: optionalText,
        skill: optionalText,
      }),
    ).entries,
  ),
  v.check(({ text, data }) => (text ?? data ?? null) !== null, 'needs text or data'),
);
export const sendSchema = {
  type: 'object',
  properties: {
    text: { type: 'string', description: 'The request, or the answer to a question' },
    data: { type: 'object', description: 'Structured input, if the agent takes any' },
    skill: { type: 'string', description: 'The id of the skill to use' },
    taskId: { type: 'string', description: "Only to answer a reply with the state 'input-required': its taskId" },
    contextId: { type: 'string', description: 'Only to continue a conversation: the contextId of its last reply' },
  },
  additionalProperties: false,
};
