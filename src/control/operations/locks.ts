/** Locks for shell scripts. `quorate lock` runs a command while the operation `lock` holds the lock. */

import type { Mesh } from '../../node/mesh.ts';
import { argument, flag, milliseconds, numberFrom, option, text, timeout, wholeFrom } from '../field.ts';
import { needs, type Operation, operation, type Reader } from '../operation.ts';
import * as replies from '../replies.ts';
import { few, paint, plural, table, until } from '../text.ts';
import { HeldByClients } from './held.ts';
import { scoped } from './scope.ts';

type Coordination = Mesh['coordination'];
type Lock = Awaited<ReturnType<Coordination['lock' | 'claim']>>;
type Inspection = Awaited<ReturnType<Coordination['inspect']>>;

const heldLocks = new HeldByClients<Lock>((lock) => lock.release());

const name = argument('<name>', 'the name of the lock', text);
const held = { name, token: argument('<token>', 'the fencing token of the lock', numberFrom(0)) };

export const lock = scoped(
  operation({
    name: 'lock',
    access: 'local',
    summary: 'hold a lock while a command runs',
    input: {
      name,
      leaseMs: option('--lease <ms>', 'how long the lock stays held if the node dies (default 10000)', milliseconds),
      timeoutMs: timeout(),
      wait: option('--no-wait', 'do not wait; exit code 6 if the lock is taken', flag),
    },
    async *run(mesh, { name: wanted, ...options }, { signal }) {
      yield* hold(mesh, await mesh.coordination.lock(wanted, { ...options, signal }), signal);
    },
  }),
);

/** Yields the lock's name and token once, and ends when the lock is released. Throws if the lock is lost. */
export function hold(
  mesh: Mesh,
  granted: Lock,
  signal: AbortSignal,
): AsyncGenerator<Pick<Lock, 'name' | 'token'>, void> {
  const { name, token } = granted;
  return heldLocks.hold(mesh, name, granted, { name, token }, signal);
}

const maxNamed = 3;
/** The grant to read a lock says nothing about agents. */
const hidden = ['holders.agent', 'waiters.agent'];

type Taker = Pick<NonNullable<Inspection>['holders'][number], 'node' | 'run' | 'agent'>;

const takerName = ({ node, run, agent }: Taker, { nameOf }: Reader): string => agent ?? run ?? nameOf(node);

const questions: readonly Operation[] = [
  operation({
    name: 'lock show',
    access: { ...needs('read', 'locks', 'name'), hidden },
    reply: replies.orNothing(replies.lock),
    isReading: true,
    summary: 'show the holder, its token and the waiting nodes; exit code 4 if the lock is free',
    input: { name: argument('<name>', 'the name of the lock', text), timeoutMs: timeout() },
    run: (mesh, { name: wanted, ...options }, { signal }) => mesh.coordination.inspect(wanted, { ...options, signal }),
    text: (found, reader, { name: wanted }) => describe(wanted, found, reader),
    outcome: (found) => (found === undefined ? 'noMatch' : undefined),
  }),
  operation({
    name: 'lock list',
    access: { ...needs('read', 'locks'), hidden },
    reply: replies.list(replies.lock),
    isReading: true,
    summary: 'list the holders and waiters of locks, semaphores and elections',
    input: {
      limit: option('--limit <n>', 'maximum number of entries (default 100)', wholeFrom(1)),
      timeoutMs: timeout(),
    },
    run: (mesh, options, { signal }) => mesh.coordination.held({ ...options, signal }),
    text(found, reader) {
      if (found.length === 0) return `${paint.dim('No locks are held.')}\n`;
      const named = (some: readonly Taker[]): string => {
        const names = some.map((one) => takerName(one, reader));
        return few(names, maxNamed);
      };
      const rows = found.map(({ name: of, sort, holders, waiters, waiting }) => [
        of,
        sort,
        named(holders),
        waiting === 0 ? '' : `${waiting}: ${named(waiters)}`,
      ]);
      return table(['NAME', 'SORT', 'HELD BY', 'WAITING'], rows);
    },
  }),
];

export const locks: readonly Operation[] = [
  lock,
  operation({
    name: 'lock held',
    access: 'local',
    summary: 'for how many milliseconds it stays held even if nothing renews it; 0 when it is not held',
    input: held,
    run: async (mesh, { name: wanted, token }) => heldLocks.find(mesh, wanted, token)?.leaseLeftMs ?? 0,
  }),
  operation({
    name: 'lock release',
    access: 'local',
    summary: 'release a lock that a client of this node holds',
    input: held,
    run: (mesh, { name: wanted, token }) => heldLocks.takeOut(mesh, wanted, token).release(),
  }),
  ...questions.map(scoped),
];

function describe(wanted: string, found: Inspection, reader: Reader): string {
  if (found === undefined) return `${paint.dim(`Nobody holds '${wanted}', and nobody waits for it.`)}\n`;
  const { sort, holders, waiters, waiting, permits } = found;
  const leaseOf = ({ run }: Taker, end: number): string => (run === undefined ? until(end) : `no lease: run ${run}`);
  const rows = [
    ...holders.map((holder) => [
      takerName(holder, reader),
      'holds it',
      String(holder.token),
      leaseOf(holder, holder.leaseEndsAt),
    ]),
    ...waiters.map((waiter) => [takerName(waiter, reader), 'waits', '', leaseOf(waiter, waiter.waitsUntil)]),
  ];
  const of = sort === 'lock' ? '' : ` (${sort}, ${plural(permits, 'permit')})`;
  const more = waiting > waiters.length ? `, ${waiting} wait in all` : '';
  const note = `'${wanted}'${of}${more}. A lease is renewed for as long as its holder lives.`;
  const who = [...holders, ...waiters].some(({ run }) => run !== undefined) ? 'WHO' : 'NODE';
  return `${table([who, 'STATE', 'TOKEN', 'LEASE ENDS IN'], rows)}${paint.dim(note)}\n`;
}
