/** Runs a command while a node holds a lock or a claim for it. */

import { isQuorateError, messageOf, QuorateError } from '../base/errors.ts';
import type { ControlClient } from '../control/client.ts';
import { numberFrom, option } from '../control/field.ts';
import { type AcquireRequest, acquire } from '../control/shell/acquire.ts';
import { chooseNode } from '../control/shell/running-node.ts';
import { paint } from '../control/text.ts';
import type { CommandContext } from './command.ts';
import { exitCodes } from './exit-codes.ts';
import { NodeLease } from './node-lease.ts';

const defaultKillAfterMs = 2_000;

export const killAfterMs = option(
  '--kill-after <ms>',
  `time between SIGTERM and SIGKILL when the lock is lost (default ${defaultKillAfterMs})`,
  numberFrom(0),
  () => defaultKillAfterMs,
);

export const heldHelp = `
The command receives the fencing token in QUORATE_TOKEN. Pass it to the resource
that you protect, which should reject tokens lower than the highest it has seen.
If the lock is lost, the command gets SIGTERM, then SIGKILL. Killing quorate
itself with SIGKILL frees the lock but leaves the command running. Only the
token protects the resource then.`;

/**
 * Acquires the lock, runs the command, and resolves with its exit code. Ctrl-C cancels the wait, or sends SIGTERM to
 * the command and waits for it.
 */
export async function runHolding(
  { node, terminal, interrupted }: CommandContext,
  wanted: AcquireRequest,
  [program = '', ...args]: readonly string[],
  killAfter: number,
): Promise<number> {
  using client = (await chooseNode(node)).client;
  const held = await acquire<{ readonly name: string; readonly token: number }>(client, wanted, interrupted);
  if (held === undefined) return exitCodes.interrupted;
  const { name, token } = held.answer;
  const lease = await NodeLease.of(client, { name, token });
  const { HeldCommand } = await import('./held-command.ts');
  const done = new AbortController();
  const child = new HeldCommand(program, args, { QUORATE_TOKEN: String(token), QUORATE_LOCK: name });
  const onInterrupt = (): void => child.ask();
  interrupted.addEventListener('abort', onInterrupt, { once: true });
  if (interrupted.aborted) onInterrupt();
  try {
    const silent = lease.ended(done.signal).then(() => new Error(silence));
    const lost = await Promise.race([child.ended.then(() => undefined), held.over, silent]);
    if (lost !== undefined) {
      child.end(killAfter);
      await child.ended;
      if (child.failure !== undefined) terminal.err(`${paint.red('✗')} ${child.failure}\n`);
      throw gone(name, lost);
    }
    const code = await child.ended;
    // Do not wait for a frozen node beyond the lease. The lock is free by then anyway.
    await Promise.race([release(client, name, token), lease.ended(done.signal)]);
    if (child.failure !== undefined) terminal.err(`${paint.red('✗')} ${child.failure}\n`);
    return code;
  } finally {
    done.abort();
    interrupted.removeEventListener('abort', onInterrupt);
  }
}

const silence = 'the node that holds it has not answered for as long as its lease lasts.';

/** Releases the lock, so that the next holder does not have to wait for the lease to expire. */
async function release(client: ControlClient, name: string, token: number): Promise<void> {
  try {
    await client.request('lock release', { name, token });
  } catch (error) {
    throw gone(name, error);
  }
}

function gone(name: string, cause: unknown): QuorateError {
  if (isQuorateError(cause, 'GRANT_LOST')) return cause;
  const why = messageOf(cause);
  return new QuorateError(
    'GRANT_LOST',
    `The lock '${name}' was lost before its command was done with it: ${why} Check what the command did: another process may have held the lock meanwhile.`,
    { name },
    { cause },
  );
}
