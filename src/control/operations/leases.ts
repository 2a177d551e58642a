/** How HTTP clients hold tasks, locks and claims. Clients of the control socket use `held.ts` instead. */

import * as v from 'valibot';
import { prefixOfSubject } from '../../base/access/owned-ids.ts';
import { onLease } from '../access/owned-work.ts';
import { argument, flag, json, type Kind, option, text, timeout } from '../field.ts';
import type { LeaseRequest } from '../leases/lease.ts';
import { asHolder, leaseTableOf } from '../leases/leases.ts';
import { allNames, type Fields, type Input, needs, type Operation, operation } from '../operation.ts';
import * as replies from '../replies.ts';
import { claim } from './claims.ts';
import { queue } from './queues.ts';
import { scoped } from './scope.ts';

const defaultLeaseMs = 10_000;
/**
 * A client's lease on a task, lock or claim (`leaseMs`). The client can renew it any number of times.
 * @limit Clients and HTTP
 */
const maxLeaseMs = 1_800_000; // Half of the longest lease that the validators give. See `nodeLeaseMs`.
const inRange = `must be whole milliseconds, 100 to ${maxLeaseMs}`;
const leaseLength: Kind<number> = {
  schema: v.pipe(v.number(inRange), v.integer(inRange), v.minValue(100, inRange), v.maxValue(maxLeaseMs, inRange)),
  parse: Number,
};
const anyText: Kind<string> = { schema: v.string('must be text'), parse: String };

/**
 * The node's own lease with the validators. At least half of it is left at any time, so a lock outlasts the client's
 * lease even if the node dies right after a renewal.
 */
const nodeLeaseMs = (leaseMs: number): number => Math.max(defaultLeaseMs, 2 * leaseMs);

const leaseInput = {
  leaseMs: option(
    '--lease <ms>',
    `how long it stays held without a renewal (default ${defaultLeaseMs})`,
    leaseLength,
    () => defaultLeaseMs,
  ),
  timeoutMs: timeout(),
  wait: option('--no-wait', 'do not wait for it to become available', flag),
};
const lease = argument('<lease>', 'the id of the lease', anyText);
const noteHelp = "a note of at most 4 KiB, for people and for the task's next worker";

const renewalFields = {
  expiresInMs: v.pipe(replies.whole, v.description('The lease ends after this time, unless it is renewed.')),
};
const leaseFields = {
  lease: v.pipe(replies.text, v.description('The id of the lease. Keep it secret: it proves that you are the holder.')),
  token: v.pipe(replies.whole, v.description('The fencing token, higher than that of every earlier holder.')),
  ...renewalFields,
};
const renewal = replies.named('Renewal', v.object(renewalFields));
const leaseReply = replies.named('Lease', v.object(leaseFields));
const takenTask = replies.named(
  'TakenTask',
  v.object({
    ...leaseFields,
    key: replies.text,
    input: replies.value,
    group: v.optional(replies.text),
    note: replies.value,
    failures: replies.whole,
  }),
);

/** A request that is run again after its node died loses nothing: what that node held is freed. */
const repeatable = <Given>(input: Given): Given => input;

/** A pattern, or a path that is not plain, stands for other paths. So only a prefix of its plain part can grant it. */
function nameOfPath(path: string): string {
  if (/(^|[/\\])\.\.([/\\]|$)|[{,]/.test(path)) return allNames;
  return path.replace(/([*?[\\]|(?<=^|\/)\.?(\/|$)).*/s, '\0');
}

const acquiring: readonly Operation[] = [
  operation({
    name: 'tasks lease',
    access: { ...needs('work', 'tasks', 'queue'), confine: ({ as: _, ...input }) => input },
    repeatable,
    route: 'tasks take',
    reply: replies.orNothing(takenTask),
    summary: 'wait for the next task of a queue, and hold it under a lease; no reply if there is none in time',
    input: { queue, as: option('--as <agent>', 'the agent of this node that works on it', text), ...leaseInput },
    async run(mesh, { queue: name, leaseMs, ...options }, { signal, scope }) {
      const table = await leaseTableOf(mesh);
      const taken = await table.lease({ queue: name, scope, leaseMs, signal }, () =>
        mesh.coordination.tasks(name).take({ ...options, leaseMs: Math.max(defaultLeaseMs, leaseMs), signal }),
      );
      if (taken === undefined) return undefined;
      const { key, input, group, note, failures } = taken.thing;
      return { ...taken.lease, key, input, group, note, failures };
    },
  }),
  operation({
    name: 'lock acquire',
    access: needs('hold', 'locks', 'name'),
    repeatable,
    reply: leaseReply,
    summary: 'wait for a lock, and hold it under a lease',
    input: { name: argument('<name>', 'the name of the lock', text), ...leaseInput },
    async run(mesh, { name, leaseMs, ...options }, { signal }) {
      const table = await leaseTableOf(mesh);
      const held = await table.lease({ leaseMs, signal }, () =>
        mesh.coordination.lock(name, { ...options, leaseMs: nodeLeaseMs(leaseMs), signal }),
      );
      return held?.lease;
    },
  }),
];

const acquiringClaims = operation({
  name: 'claims acquire',
  access: {
    needs: ({ paths }) => needs('hold', 'locks', 'paths').needs({ paths: paths.map(nameOfPath) }),
    confine: ({ owner, ...input }, { subject }) => ({
      ...input,
      agent: subject,
      ...(owner && { owner: prefixOfSubject(subject) + owner }),
    }),
  },
  repeatable,
  reply: leaseReply,
  summary: 'wait for files or other resources, and hold them under a lease',
  input: { ...claim.input, ...leaseInput },
  async run(mesh, { paths, leaseMs, ...options }, { signal }) {
    const table = await leaseTableOf(mesh);
    const held = await table.lease({ leaseMs, signal }, () =>
      mesh.coordination.claim(paths, { ...options, leaseMs: nodeLeaseMs(leaseMs), signal }),
    );
    return held?.lease;
  },
});

/** Declares an operation that only the holder of a lease can use. */
function ofHolder<Of extends Fields>(
  declared: Pick<Operation<Of>, 'name' | 'summary' | 'input' | 'reply'>,
  toAct: (input: Input<Of>) => LeaseRequest,
): Operation<Of> {
  return operation({
    access: {
      help: '`work` on `tasks` for the queue of a task, or `hold` on `locks` for a lock or claim',
      needs: (input) => onLease.needs(toAct(input)),
    },
    repeatable,
    reply: replies.nothing,
    ...declared,
    run: (mesh, input, { signal }) => asHolder(mesh, toAct(input), signal),
  });
}

export const leases: readonly Operation[] = [
  ...acquiring.map(scoped),
  acquiringClaims,
  ofHolder(
    { name: 'leases renew', summary: 'renew the lease on a task, lock or claim', input: { lease }, reply: renewal },
    (input) => ({ ...input, action: 'renew' }),
  ),
  ofHolder(
    {
      name: 'leases release',
      summary: 'release a lock or claim, or give a task back for another worker',
      input: { lease, note: argument('[note]', noteHelp, json) },
    },
    ({ note, ...input }) => ({ ...input, action: 'release', value: note }),
  ),
  ofHolder(
    {
      name: 'tasks progress',
      summary: 'save a note on a task that you hold, and renew its lease',
      input: { lease, note: argument('<note>', noteHelp, json) },
      reply: renewal,
    },
    ({ note, ...input }) => ({ ...input, action: 'progress', value: note }),
  ),
  ofHolder(
    {
      name: 'tasks finish',
      summary: 'complete a task that you hold',
      input: { lease, result: argument('[result]', 'the result of the task', json) },
    },
    ({ result, ...input }) => ({ ...input, action: 'finish', value: result }),
  ),
  ofHolder(
    {
      name: 'tasks fail',
      summary: 'report that this attempt at a task failed',
      input: {
        lease,
        error: argument('<error>', 'what went wrong', anyText),
        retry: option('--no-retry', 'fail the task without further attempts', flag),
      },
    },
    ({ error, ...input }) => ({ ...input, action: 'fail', value: error }),
  ),
];
