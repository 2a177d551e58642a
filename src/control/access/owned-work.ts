/** The rules for runs and tasks. Users share a workflow or a queue, so what a client starts gets an id with its subject. */
import { randomUUID } from 'node:crypto';
import type { Need, Principal, Verbs } from '../../base/access/access.ts';
import { agentOfRun, clientRunIdOf, stampOf, taskKeyOf, workflowOfRun } from '../../base/access/owned-ids.ts';
import { readLeaseId } from '../leases/lease.ts';
import { allNames, needs } from '../operation.ts';
import { demand } from './guard.ts';

/** Returns a UUID that begins with the time, so that work of one time is adjacent in the validators' indexes. */
const newKey = (): string => stampOf(Date.now()) + randomUUID().slice(8);

/** They name other workflows and runs, or quote errors. */
const hidden = [
  'reason',
  'delay.message',
  'delay.run',
  'defined',
  'parent',
  'rerunOf',
  'rerunAs',
  'caller',
  'origin',
  'depth',
  'askedBy',
  'topic',
  'sent',
];

export const onRun = (verb: Verbs['runs']) => ({ ...needs(verb, 'runs', 'id'), hidden });

interface Listing {
  readonly agent?: string;
  readonly workflow?: string;
  readonly subject?: string;
}

const readingAll: Need = { verb: 'read', resource: 'runs', name: allNames };

/** A client lists the calls of an agent, or its own runs. */
export const listingRuns = {
  hidden,
  confine<Input extends Listing>(input: Input, client: Principal): Input {
    if ((input.subject ?? client.subject) !== client.subject) demand(client, readingAll);
    return input.agent || client.may(readingAll) ? input : { ...input, subject: client.subject };
  },
  needs({ agent, workflow, subject }: Listing): [Need] {
    if (agent) return [{ verb: 'read', resource: 'agents', name: agent }];
    return [subject === undefined ? readingAll : { verb: 'read', resource: 'workflows', name: workflow }];
  },
};

export const startingRun = {
  ...needs('start', 'workflows', 'workflow'),
  hidden,
  confine<Input extends { readonly workflow: string; readonly id?: string }>(input: Input, client: Principal): Input {
    const { workflow, id = newKey() } = input;
    const isGranted = client.may({ verb: 'start', resource: 'runs', name: id });
    return { ...input, id: isGranted ? id : clientRunIdOf(client.subject, workflow, id) };
  },
};

/** A rerun has the owner of its original, so that the client can follow it. */
export const rerunning = {
  ...onRun('manage'),
  confine<Input extends { readonly id: string; readonly as?: string }>(input: Input, client: Principal): Input {
    const { id, as } = input;
    if (as !== undefined) demand(client, { verb: 'start', resource: 'runs', name: as });
    const workflow = workflowOfRun(client.subject, id);
    if (workflow !== undefined) return { as: clientRunIdOf(client.subject, workflow, newKey()), ...input };
    return agentOfRun(id) === undefined ? input : { as: id.replace(/[^:]+$/, newKey()), ...input };
  },
};

interface OfTasks {
  readonly queue: string;
  readonly key?: string;
  readonly keys?: readonly string[];
  readonly after?: readonly string[];
}

const managing = (name: string): Need => ({ verb: 'manage', resource: 'tasks', name });

function withOwnKeys<Input extends OfTasks>(input: Input, client: Principal): Input {
  const { queue, key, keys, after } = input;
  if (client.may(managing(queue))) return input;
  const own = (given: string): string => taskKeyOf(client.subject, given);
  const lists = { ...(keys && { keys: keys.map(own) }), ...(after && { after: after.map(own) }) };
  return { ...input, ...lists, ...(key !== undefined && { key: own(key) }) };
}

export const onTasks = (verb: Verbs['tasks'], field: 'key' | 'keys') => ({
  ...needs(verb, 'tasks', 'queue', field),
  confine: withOwnKeys,
});

/** The subject is the group of its tasks. So users take turns, and the worker knows who asked. */
export const addingTask = {
  ...needs('add', 'tasks', 'queue'),
  confine<Input extends OfTasks>(input: Input, client: Principal): Input {
    if (['group', 'priority', 'attempts', 'backoffMs'].some((field) => field in input))
      demand(client, managing(input.queue));
    if (client.may(managing(input.queue))) return input;
    return withOwnKeys({ key: newKey(), ...input, group: client.subject }, client);
  },
};

/** The id of a lease is a secret of its holder. Its queue is not, and must be granted. */
export const onLease = {
  needs({ lease }: { readonly lease: string }): [Need] {
    const { queue, scope = 'cluster' } = readLeaseId(lease);
    if (queue === undefined) return [{ verb: 'hold', resource: 'locks', name: undefined }];
    return [{ verb: 'work', resource: 'tasks', name: scope === 'cluster' ? queue : allNames }];
  },
};
