/**
 * Says which operations the operations log records, and which fields name their targets. No other field is
 * recorded, because it may hold a user's value or a key.
 */
import { logged } from './logged.ts';
import type { Fields, Input, Operation } from './operation.ts';

type Targets = Readonly<Record<string, readonly string[]>>;

const always: Targets = {
  'members end': ['node'],
  'homes close': ['name'],
  'homes open': ['name'],
  'homes forget': ['name'],
  'homes unset': ['kind'],
  'channels acknowledge': ['home', 'to'],
  'channels discard': ['home', 'receiver', 'sentBy'],
  invite: ['name', 'crew'],
  'links grant': ['name'],
  'links define-grant': ['name'],
  'links delete-grant': ['name'],
  'links rotate': [],
  'enrolment create': ['name', 'crew'],
  'enrolment revoke': ['name'],
  'enrolment approve': ['names', 'key', 'returning', 'replace', 'crew'],
  'enrolment reject': ['names', 'key', 'returning'],
  'enrolment confirm-restore': [],
  'crews set': ['name'],
  'crews delete': ['name'],
  'crews add': ['name', 'site'],
  'crews remove': ['name', 'site'],
  'access unban': ['subject'],
  // The entry must not keep the name that was erased.
  'access erase': [],
  'access exclude': ['member'],
  'access hosts': ['kind'],
  'access rotate-signing-key': [],
  'access rotate-network-key': [],
  'validators add': ['home', 'node'],
  'validators remove': ['home', 'node'],
  'validators replace': ['home', 'node', 'by'],
  'workflows pause': ['id'],
  'workflows resume': ['id'],
  'workflows cancel': ['id'],
  'workflows rerun': ['id'],
  'workflows delete': ['ids', 'ended', 'workflow'],
  'tasks pause': ['queue'],
  'tasks resume': ['queue'],
  'schedules pause': ['name'],
  'schedules resume': ['name'],
};

/** Programs send these all day. They are recorded if a person sends them, or if they have a reason or an operator. */
const ofPeople: Targets = {
  'access grant': ['subject'],
  'access revoke': ['subject'],
  'agents start': ['kind', 'id'],
  'agents stop': ['id'],
  'agents move': ['id'],
  'breakers reset': ['id', 'agent'],
  'breakers trip': ['id', 'agent'],
  'limits resume': ['id'],
  'variables coordinate': ['name'],
  'workflows approve': ['id'],
  'workflows signal': ['id'],
  'rounds answer': ['id', 'as'],
  'rounds enter': ['id', 'as'],
  'rounds abstain': ['id', 'as'],
  'tasks answer': ['queue', 'key'],
  'tasks retry': ['queue', 'key'],
  'tasks cancel': ['queue', 'keys'],
  'tasks delete': ['queue', 'keys'],
  'tasks limit': ['queue', 'group'],
  'map set': ['map', 'key'],
  'counters delete': ['name'],
  'map delete': ['map', 'key'],
  'schedules set': ['name'],
  'schedules trigger': ['name'],
  'schedules delete': ['name', 'prefix'],
  'streams delete': ['name', 'prefix', 'reader'],
};

export const loggedTargets: Targets = { ...always, ...ofPeople };

/** Returns the operation as `logged`, if it is listed here. */
export function withLog(declared: Operation): Operation {
  const fields = loggedTargets[declared.name];
  if (fields === undefined) return declared;
  const targetOf = (input: Input<Fields>): string =>
    fields.flatMap((field) => (input[field] === true ? `(${field})` : input[field] || [])).join(' ');
  const recording = logged(declared, targetOf);
  if (declared.name in always) return recording;
  return {
    ...recording,
    run(mesh, input, context) {
      const isOfPerson = (context.operator ?? input['operator'] ?? input['reason']) !== undefined;
      return (isOfPerson ? recording : declared).run(mesh, input, context);
    },
  };
}
