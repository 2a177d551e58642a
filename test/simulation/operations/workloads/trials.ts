/**
 * A variable that learns: no trial counts twice, and none is lost once its process has outlived it for a moment. Each
 * process tries a choice of its own, so that the losses of one cannot hide the duplicates of another.
 */
import type { Record } from '../record.ts';
import { type Client, eventually, type Workload } from './workload.ts';

const choices = Array.from({ length: 16 }, (_, index) => `process-${index}`);
/** By then a trial is in its node's feed, and that is on disk. */
const keptAfterMs = 2_000;
/** A trial from just before a backup may be saved only after it. */
const savedAfterMs = 8_000;

const variableOf = ({ mesh }: Client) => mesh.variables.choice('tried', { choices, default: 'process-0', learn: true });

const counted = (client: Client, choice: string): number =>
  variableOf(client)
    .explain()
    .learnt?.choices.find(({ value }) => value === choice)?.trials ?? 0;

export function trials(record: Record): Workload {
  /** The times of the reports, by choice. */
  const reports = new Map<string, number[]>();

  const isRolledBack = (at: number): boolean =>
    [at, at + savedAfterMs].some((time) => record.wasAtRisk(time, 'rollback'));

  function checkDuplicates(client: Client): void {
    for (const [choice, { length }] of reports) {
      const count = counted(client, choice);
      if (count > length) record.violated('trials', `${client.name} counts ${count} of ${length} trials of ${choice}`);
    }
  }

  function losses(client: Client): string[] {
    return [...reports].flatMap(([choice, times]) => {
      const keptUntil = (times.at(-1) ?? 0) - keptAfterMs;
      const kept = times.filter((at) => at < keptUntil && !isRolledBack(at));
      const count = counted(client, choice);
      return count < kept.length ? [`${client.name} counts only ${count} of ${kept.length} trials of ${choice}`] : [];
    });
  }

  return {
    run(client) {
      const value = choices[reports.size] as string;
      const times: number[] = [];
      reports.set(value, times);
      client.repeat(150, async () => {
        // Only trials with a key leave a receipt.
        const key = times.length % 2 === 0 ? `${value}/${times.length}` : undefined;
        variableOf(client).report(client.rng.float(), { value, key });
        times.push(record.now);
        checkDuplicates(client);
        return `tried ${value}`;
      });
    },
    async verify(client) {
      await eventually(client, () => losses(client).length === 0);
      for (const loss of losses(client)) record.violated('trials', loss);
      checkDuplicates(client);
    },
  };
}
