/**
 * A topic that all processes append to and follow, and streams with one writer each. A reader sees every item that was
 * acknowledged, once and in order.
 */
import { isQuorateError, type Mesh } from '../../../../src/index.ts';
import { type Record, seconds } from '../record.ts';
import type { Payloads } from './payloads.ts';
import { type Client, eventually, type Workload } from './workload.ts';

const words = ['one', 'two', 'three'];

export function streams(record: Record, payloads: Payloads): Workload {
  /** For each item of the topic, how many were acknowledged when its append began. */
  const follows = new Map<string, number>();
  const acknowledged: { readonly item: string; readonly at: number }[] = [];
  const readers: { readonly client: Client; readonly seen: string[] }[] = [];
  /** For each stream with a writer, when each word was acknowledged, and then its end. */
  const answers = new Map<string, number[]>();
  let isCleared = false;
  const stands = (at: number): boolean => !record.wasAtRisk(at, 'rollback');
  const missedIn = (seen: readonly string[], count: number) =>
    acknowledged.slice(0, count).find(({ item, at }) => stands(at) && !seen.includes(item));

  async function read({ name, mesh, signal }: Client, seen: string[], live: boolean): Promise<void> {
    for await (const { value } of mesh.streams.get<string>('topic').items({ live, signal })) {
      const item = payloads.unwrap(value);
      const missed = missedIn(seen, follows.get(item) ?? 0);
      if (!follows.has(item)) record.violated('streams', `${name} reads '${item}', which nobody appended`);
      if (seen.includes(item)) record.violated('streams', `${name} reads ${item} twice`);
      if (missed) record.violated('streams', `${name} reads ${item} without ${missed.item} of ${seconds(missed.at)}`);
      seen.push(item);
      if (live) record.count('items read live');
    }
  }

  async function append({ mesh }: Client): Promise<string> {
    const item = `item-${follows.size}`;
    follows.set(item, acknowledged.length);
    await mesh.streams.get<string>('topic').append(payloads.wrap(item));
    acknowledged.push({ item, at: record.now });
    return `appended ${item}`;
  }

  async function answer({ mesh, signal }: Client): Promise<string> {
    const [name, times] = [`answers/${answers.size}`, [] as number[]];
    answers.set(name, times);
    await using writer = await mesh.streams.get<string>(name).open({ signal });
    await Promise.all(words.map((word) => writer.write(payloads.wrap(word)).then(() => times.push(record.now))));
    await writer.end();
    times.push(record.now);
    return `wrote ${name}`;
  }

  async function verifyAnswer(mesh: Mesh, name: string, promised: number): Promise<void> {
    const stream = mesh.streams.get<string>(name);
    const found: string[] = [];
    try {
      for await (const { value } of stream.items({ live: false })) found.push(payloads.unwrap(value));
    } catch (error) {
      // Its writer was lost.
      if (promised > words.length || !isQuorateError(error, 'TIMED_OUT')) throw error;
    }
    const state = (await stream.info())?.state;
    const least = state === 'ended' ? words.length : promised;
    if (
      `${found}` !== `${words.slice(0, Math.max(least, found.length))}` ||
      (least > words.length && state !== 'ended')
    )
      record.violated('streams', `${name} is ${state} with [${found}], after ${promised} acknowledgements`);
  }

  return {
    isRecent: true,
    run(client) {
      const reader = { client, seen: [] };
      readers.push(reader);
      read(client, reader.seen, true).catch((error: unknown) => {
        readers.splice(readers.indexOf(reader), 1);
        if (isCleared || client.signal.aborted || isQuorateError(error, 'WRONG_VERSION')) return;
        record.violated('streams', `${client.name} cannot follow the topic: ${error}`);
      });
      client.repeat(300, () => (client.rng.below(4) === 0 ? answer(client) : append(client)));
    },
    async verify(client) {
      const all: string[] = [];
      const count = acknowledged.length;
      if (missedIn([], count)) await read(client, all, false);
      const lost = missedIn(all, count);
      if (lost) record.violated('streams', `${lost.item}, appended at ${seconds(lost.at)}, is lost`);
      const differs = () =>
        readers.find(({ client, seen }) => client.process.isAlive && all.some((item, at) => seen[at] !== item));
      await eventually(client, () => differs() === undefined);
      const odd = differs();
      if (odd) record.violated('streams', `${odd.client.name} has followed [${odd.seen}] of [${all}]`);
      for (const [name, times] of answers) {
        const promised = times.filter(stands).length;
        if (promised > 0) await verifyAnswer(client.mesh, name, promised);
      }
    },
    async clear({ mesh }) {
      isCleared = true;
      await mesh.streams.get('topic').delete();
      await mesh.streams.deleteAll('answers/');
    },
  };
}
