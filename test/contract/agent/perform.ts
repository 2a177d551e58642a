/** Runs all clauses at once on one mesh. They share their interlude, so a restart is paid for once, and meets them all. */
import assert from 'node:assert/strict';
import { clauses } from './clauses.ts';
import { type Difference, differenceOf } from './differences.ts';
import type { Placement, Venue } from './placements.ts';
import { type Clause, eventually, Scene, type Stage } from './scene.ts';

export interface Performance {
  readonly placement: Placement;
  /** `nothing`, `sleep`, or one of the venue's faults. */
  readonly interlude: string;
  readonly seed?: number;
  /** Runs only the clauses with this text. */
  readonly only?: string | undefined;
}

/** Resolves with what went wrong, by clause. */
export async function perform({
  placement,
  interlude,
  seed = 1,
  only = '',
}: Performance): Promise<Record<string, string>> {
  const breaches: Record<string, string> = {};
  const errors: string[] = [];
  const quiet = (): void => undefined;
  await using venue = await placement(
    { debug: quiet, info: quiet, warn: quiet, error: (text) => errors.push(text) },
    seed,
  );
  const fault = venue.faults[interlude];
  assert(fault || ['nothing', 'sleep'].includes(interlude), `This placement has no interlude '${interlude}'.`);
  const chosen = Object.entries(clauses)
    .filter(([title]) => title.includes(only))
    .map(([title, clause]) => ({ title, clause, ready: Promise.withResolvers<void>() }));
  assert(chosen.length > 0, `No clause has the text '${only}'.`);
  const over = Promise.all(chosen.map(({ ready }) => ready.promise))
    .then(fault)
    .then(venue.recovered);

  const running = chosen.map(async ({ title, clause, ready }, index) => {
    const difference = differenceOf(title, venue.setting);
    const stage: Stage = {
      ...venue,
      patienceMs: difference?.patienceMs ?? venue.patienceMs,
      async interlude(idle) {
        if (interlude === 'sleep') await eventually(venue, () => awakeAmong(venue, idle), []);
        ready.resolve();
        if (fault !== undefined) await over;
      },
    };
    const breach = await breachOf(clause, new Scene(stage, `scene-${index}`), difference);
    if (breach !== undefined) breaches[title] = breach;
    ready.resolve();
  });
  await Promise.all([over, ...running]);
  if (errors.length > 0) breaches['No error is logged'] = [...new Set(errors)].join('\n');
  return breaches;
}

async function awakeAmong(venue: Venue, ids: readonly string[]): Promise<string[]> {
  const agents = await Promise.all(ids.map((id) => venue.ask((mesh) => mesh.agents.inspect(id))));
  return ids.filter((_, index) => agents[index]?.node !== undefined);
}

async function breachOf(clause: Clause, scene: Scene, difference: Difference | undefined): Promise<string | undefined> {
  try {
    await clause(scene);
    return difference && 'It holds, although the table of differences says that it does not.';
  } catch (error) {
    const { message, stack = '' } = error as Error;
    const line = /clauses\/\w+\.ts:\d+/.exec(stack)?.[0];
    // A clause that waits for what a call was to cause does not see that call's error.
    const text = [message, ...(await scene.ada.errors())].join('\n');
    return difference?.failure.test(text) ? undefined : `${text} ${line ?? ''}`;
  }
}
