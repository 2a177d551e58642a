/** A counter that only rises: each answer includes all that was acknowledged before it was asked, and nothing twice. */
import { type Record, seconds } from '../record.ts';
import type { Client, Workload } from './workload.ts';

interface Answer {
  readonly value: number;
  readonly at: number;
}

export function counter(record: Record): Workload {
  /** The answers that were higher than all before them. */
  const peaks: Answer[] = [];
  const sums = new Map<number, number>();
  let attempts = 0;
  const stands = (at: number): boolean => !record.wasAtRisk(at, 'rollback');
  const highest = (): Answer => peaks.findLast(({ at }) => stands(at)) ?? { value: 0, at: 0 };

  async function ask({ name, mesh, signal }: Client, amount: 0 | 1): Promise<string> {
    const least = highest();
    const shared = mesh.coordination.counter('n');
    attempts += amount;
    const value = await (amount === 0 ? shared.get({ signal }) : shared.add(amount, { signal }));
    const said = `${amount === 0 ? 'read' : 'added 1 and got'} ${value}`;
    const twinAt = amount === 0 ? undefined : sums.get(value);
    if (value < least.value + amount && stands(least.at)) {
      record.violated('counter', `${name} ${said} after ${least.value} was acknowledged at ${seconds(least.at)}`);
    } else if (twinAt !== undefined && stands(twinAt)) {
      record.violated('counter', `${name} ${said}, as another client did at ${seconds(twinAt)}`);
    } else if (value > attempts) record.violated('counter', `${name} ${said} after only ${attempts} adds`);
    if (amount === 1) sums.set(value, record.now);
    if (value > highest().value) peaks.push({ value, at: record.now });
    return said;
  }

  return {
    run(client) {
      client.repeat(300, () => ask(client, 1));
      client.repeat(40, () => ask(client, 0));
    },
    verify: async (client) => void (await ask(client, 1)),
  };
}
