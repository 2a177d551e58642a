/** Measures how an agent saves a long conversation. */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { AgentContext } from '../../src/index.ts';
import { quantile } from '../harness.ts';
import type { Group } from './group.ts';

const rounds = 9;
/** Time for what a save sends after it has resolved, such as the copy for the last validator. */
const settleMs = 300;

const message = () => ({ role: 'user', content: randomBytes(750).toString('base64') });
type Conversation = ReturnType<typeof message>[];
const conversation = (kilobytes: number): Conversation => Array.from({ length: kilobytes }, message);

export async function saveFigures({ mesh }: Group): Promise<Record<string, number | null>> {
  const context = Promise.withResolvers<AgentContext<Conversation>>();
  mesh.agents.define('chat', (given: AgentContext<Conversation>) => {
    context.resolve(given);
    return () => undefined;
  });
  await mesh.agents.start('chat', { id: 'chat' });
  const { save } = await context.promise;

  const times: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const fresh = conversation(1_000);
    const began = performance.now();
    await save(fresh);
    times.push(performance.now() - began);
    await delay(settleMs);
  }

  const growing = conversation(2_000);
  /** Counts all that this process writes to its sockets meanwhile. */
  const bytesToSave = async (): Promise<number> => {
    const before = mesh.status().traffic.bytesSent;
    await save(growing);
    await delay(settleMs);
    return mesh.status().traffic.bytesSent - before;
  };
  const firstSaveBytes = await bytesToSave();
  await delay(3 * settleMs);
  const sent: number[] = [];
  for (let round = 0; round < rounds; round++) {
    growing.push(message());
    sent.push(await bytesToSave());
  }
  return { save1MBMs: quantile(times, 0.5), firstSaveBytes, resaveBytesAfter1KBAppend: Math.max(...sent) };
}
