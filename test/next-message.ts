import type { ChildProcess } from 'node:child_process';
import { on } from 'node:events';

/** Returns the next message of a child. Rejects as soon as the child has ended, where `once` would wait for ever. */
export async function nextMessage<Message>(child: ChildProcess): Promise<Message> {
  // Unlike 'exit', 'disconnect' comes after the last message.
  if (child.connected) for await (const [message] of on(child, 'message', { close: ['disconnect'] })) return message;
  throw new Error(`The process ended without a message. See its standard error. It was: ${child.spawnargs.join(' ')}`);
}
