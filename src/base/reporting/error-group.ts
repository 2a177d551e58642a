/** Sorts errors into groups, so that one cause counts as one error however many runs it has hit. Pure. */
import type { Thrown } from '../thrown.ts';

/** Only the start of a message is read, which bounds the time that the patterns take. */
const maxRead = 400;
const maxGroupLength = 160;

const statuses = '40[0-9]|41[035]|42[2-9]|451|50[0-7]|52[0-9]';
const sources = 'http(?:/[\\d.]+)?|status|code|error|response|api|provider|server|service|upstream|gateway';
const verbs = 'answered|returned|responded|replied|said|says|gave|got|received|failed|with|a';
const reasons =
  'bad (?:request|gateway)|unauthorized|forbidden|too many|internal server|service unavailable|gateway time';
/** An HTTP status is told from an id or an amount by the words around it, as in "HTTP 503" but not "order 503". */
const statusPattern = new RegExp(
  `(?<=^|(?<!id): |[([]|\\b(?:${sources}|${verbs}|status_?code)\\W{1,3})(?:${statuses})(?![\\w-]|[.,]\\d| ?(?:ms|bytes|cents)\\b)` +
    `|\\b(?:${statuses})(?= (?:${reasons}))`,
  'i',
);

const quoted = /(?<![\p{L}\d])(['"`])[^'"`]*\1/gu;
const word = /[\p{L}\d_](?:[\p{L}\d_@/:.,~+%?&=-]*[\p{L}\d_])?/gu;
/** Numbers, addresses, paths and ids of agents, hexadecimal ids, and keys such as `cus_NffrFeUf`. */
const variable = /[\d@/]|^[a-f]{8,}$|^[a-z]+_[a-z]*[A-Z]/;
const hostOfUrl = /^https?:\/\/[a-z.-]+(?=$|[/?]|:\d+(?:$|\/))/;

/** The body of a reply, as JSON or as a dictionary of Python, and the strings in it. A name has a colon behind it. */
const bodyStart = /\{\s*(['"])[^'"]*\1\s*:/;
const stringOfBody = /(?<![\p{L}\d])(['"])((?:\\.|(?!\1)[^\\])*)(?:\1(\s*:)?|\\?$)/gu;
/** The fields of a body that say what is wrong. The others may have a user's data. */
const tellingField = /err|code|type|message|msg|reason|detail|title|status|descr|problem|cause|param|field/i;

/** The group of all runs that end because a person has rejected an approval, whoever that was and why. */
export const notApprovedGroup = 'not approved';
const declinedMark = '(declined)';

/** The errors of JavaScript and Python that point to a mistake in the code. What they quote is a name in that code. */
const mistakes: ReadonlySet<string> = new Set(['TypeError', 'ReferenceError', 'AttributeError', 'NameError']);

/** Returns what the application threw, without the errors of the steps, calls and runs that have passed it on. */
export function originOf(thrown: Thrown): Thrown {
  const isPassedOn = thrown.code === 'HANDLER_FAILED' || thrown.code === 'WORKFLOW_FAILED';
  return isPassedOn && thrown.cause !== undefined ? originOf(thrown.cause) : thrown;
}

/** Returns the first HTTP status or code among an error and its causes. A code with digits may be an id. */
function codeOf({ message, code, fields = {}, cause }: Thrown): string | undefined {
  const status = fields['status'] ?? fields['statusCode'] ?? fields['status_code'];
  if (typeof status === 'number' && /^[45]\d\d$/.test(String(status))) return String(status);
  if (code !== undefined && /^[a-z_]{1,48}$/i.test(code)) return code;
  return statusPattern.exec(message.slice(0, maxRead))?.[0] ?? (cause && codeOf(cause));
}

const hasReason = (thrown: Thrown, code: string, reason: string): boolean =>
  originOf(thrown).code === code && originOf(thrown).data?.['reason'] === reason;

export const isNotApproved = (thrown: Thrown): boolean => hasReason(thrown, 'NOT_PERMITTED', 'not-approved');

/** Returns whether a group is that of a rejected approval or a declined request, which are never trouble. */
export const isRefusal = (group: string): boolean => group === notApprovedGroup || group.endsWith(declinedMark);

const withoutQuotes = (text: string): string => text.replace(quoted, '$1#$1');

function withoutValues(line: string): string {
  const start = line.search(bodyStart);
  if (start < 0) return withoutQuotes(line);
  let field = '';
  const body = line.slice(start).replace(stringOfBody, (found, quote: string, text: string, colon?: string) => {
    if (colon === undefined)
      return quote + (tellingField.test(field) ? withoutQuotes(text.replaceAll('\\"', "'")) : '#') + quote;
    field = text;
    return found;
  });
  return withoutQuotes(line.slice(0, start)) + body;
}

/** Returns the name of an error's group: its message with `#` for ids and numbers, as in `503 for order #`. */
export function errorGroupOf(thrown: Thrown): string {
  if (isNotApproved(thrown)) return notApprovedGroup;
  const origin = originOf(thrown);
  const { name, message } = origin;
  const lines = message.slice(0, maxRead).trim().split('\n');
  // An indented body has nothing but a bracket in its first line.
  const line = /[[{]\s*$/.test(lines[0] as string) ? lines.join(' ') : (lines[0] as string);
  const head = name === 'Error' || name === 'QuorateError' ? '' : name;
  const text = [head, mistakes.has(name) ? line : withoutValues(line)].filter(Boolean).join(': ') || name;
  const status = statusPattern.exec(text);
  const masked = text.replace(word, (found, at: number) => {
    const isStatus = at === status?.index && found === status[0];
    return isStatus || !variable.test(found) ? found : (hostOfUrl.exec(found)?.[0] ?? '#');
  });
  const group = masked.replaceAll('-#', '#').replace(/\s+/g, ' ').slice(0, maxGroupLength).trim().toWellFormed();
  if (hasReason(origin, 'REJECTED', 'declined')) return `${group} ${declinedMark}`;
  const code = codeOf(origin);
  return code === undefined || group.includes(code) ? group : `${group} (${code})`;
}

/** Returns an error's HTTP status, code or class. It has nothing else of the message, so it suits a metric's label. */
export function errorTypeOf(thrown: Thrown): string {
  const origin = originOf(thrown);
  return codeOf(origin) ?? (/^[a-z_.]{1,48}$/i.test(origin.name) ? origin.name : '_OTHER');
}

/** Returns whether errors of this type come from a broken service, network or program, and so are never routine. */
export const isFault = (type: string): boolean =>
  mistakes.has(type) || /^(5\d\d|ECONN[A-Z]+|ETIMEDOUT|ENOTFOUND|EAI_AGAIN)$/.test(type);
