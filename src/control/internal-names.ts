/**
 * Keeps clients of HTTP and MCP away from what the mesh keeps for itself: its queues, maps, locks, streams, schedules
 * and agents. The command line is the operator's, and reaches them. The node's own token reaches scheduled calls.
 */

import { isInternal } from '../base/access/owned-ids.ts';
import { QuorateError } from '../base/errors.ts';
import type { Mesh } from '../node/mesh.ts';
import { isFields } from './json-form.ts';
import type { Fields, Input, Operation } from './operation.ts';

/** The fields whose texts name nothing in the mesh. All others are checked, so a new operation needs no care. */
const freeTexts: ReadonlySet<string> = new Set([
  ...['value', 'input', 'message', 'result', 'note', 'answer', 'proposal', 'resource', 'error', 'reason', 'purpose'],
  ...['key', 'keys', 'after', 'group', 'paths', 'overlapping', 'owner', 'method', 'event', 'from', 'by'],
  ...['context', 'among', 'user', 'previous'],
]);

/** Throws `INVALID_ARGUMENT` if the input of an operation has an internal name. */
export function refuseInternal(input: Readonly<Record<string, unknown>>): void {
  for (const [field, given] of Object.entries(input)) {
    const isOfKeys = field === 'prefix' && 'map' in input;
    const name =
      freeTexts.has(field) || isOfKeys ? undefined : (Array.isArray(given) ? given.flat() : [given]).find(isInternal);
    if (name === undefined) continue;
    const why = "must not begin with 'quorate/' or name an outbox: those are the mesh's own";
    throw new QuorateError('INVALID_ARGUMENT', `${field} ${why}. Choose another name.`, { fields: { [field]: why } });
  }
}

/** The operations that find and retry the calls of alarms and schedules, each with the field that names those. */
const forCalls: Readonly<Record<string, string>> = {
  'tasks list': 'queue',
  'tasks get': 'queue',
  'tasks retry': 'queue',
  'schedules list': 'prefix',
  'schedules show': 'name',
};

function isAboutCalls({ name }: Operation, input: Input<Fields>): boolean {
  const given = input[forCalls[name] ?? ''];
  return typeof given === 'string' && /^quorate\/(alarms|schedules)(\/|$)/.test(given);
}

/** Returns the operation as clients get it: it takes no internal name, selects no such agent, and lists none. */
export function withoutInternals(operation: Operation): Operation {
  const isList = operation.name.endsWith(' list');
  const isShown = (item: Readonly<Record<string, unknown>>): boolean =>
    ![item['queue'], item['name'], item['id']].some(isInternal);
  return {
    ...operation,
    check(input) {
      if (!isAboutCalls(operation, input)) refuseInternal(input);
      operation.check?.(input);
    },
    run(mesh, input, context) {
      if (isAboutCalls(operation, input)) {
        // Only the context tells a client with a grant from the holder of the node's token.
        if (context.client !== undefined) refuseInternal(input);
        return operation.run(mesh, input, context);
      }
      const answer = operation.run(mesh, narrowed(mesh, operation, input), context);
      if (!isList || !(answer instanceof Promise)) return answer;
      return answer.then((all) => (Array.isArray(all) ? all.filter(isShown) : all));
    },
  };
}

/** Adds to the criteria of an operation that the agent is not internal. */
function narrowed({ registry }: Mesh, { name, input: fields }: Operation, input: Input<Fields>): Input<Fields> {
  const field = ['where', 'criteria'].find((one) => one in fields);
  if (field === undefined || (input[field] === undefined && !['agents list', 'agents search'].includes(name)))
    return input;
  const notIn = registry.query({ id: { gte: 'quorate/', lt: 'quorate0' } }).map(({ id }) => id);
  if (notIn.length === 0) return input;
  const criteria = input[field] ?? {};
  if (Array.isArray(criteria)) return { ...input, [field]: [...criteria, ['id', notIn, 'notIn']] };
  if (!isFields(criteria)) return input;
  const { id = {} } = criteria;
  const tests = isFields(id) ? id : { in: [id].flat() };
  return {
    ...input,
    [field]: { ...criteria, id: { ...tests, notIn: notIn.concat((tests['notIn'] ?? []) as string[]) } },
  };
}
