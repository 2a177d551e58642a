/** Runs checks side by side, and records each as it ends. */
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { delimiter, join } from 'node:path';
import { spawn } from 'cross-spawn'; // On Windows, the tools are .cmd files, which the spawn of Node.js refuses.
import { childSeconds } from '../../test/processor-time.ts';
import { build, bundle, type Check, withNeeds } from './checks.ts';
import { type Outcome, readCheck, readFiles, writeCheck, writeFiles } from './records.ts';

const root = join(import.meta.dirname, '../..');
let countedSeconds = 0;

/** Returns the processor time of the child that has just ended. The system adds it to one sum at that moment. */
function secondsOfLastChild(): number {
  const before = countedSeconds;
  countedSeconds = childSeconds();
  return countedSeconds - before;
}

export const describeOutcome = (name: string, { passed, wall, cpu }: Outcome): string =>
  `${passed ? '✓' : '✗'} ${name.padEnd(12)} ${wall.toFixed(1).padStart(7)} s ${cpu.toFixed(1).padStart(7)} s of processor time`;

async function run({ name, command: [program, ...args], needs, tier, hasFigure }: Check): Promise<Outcome> {
  const isVitest = program === 'vitest';
  if (isVitest) writeFiles(name, {});
  if (isVitest && tier !== 'release') args.push('--tagsFilter=!large');
  // Only a check that hangs takes so long, also on a slow and busy machine.
  const limitMinutes = tier === 'release' ? 360 : 90;
  const started = performance.now();
  const child = spawn(program, args, {
    cwd: root,
    env: {
      ...process.env,
      QUORATE_STATE_DIR: '',
      QUORATE_TEST_BUILD: needs?.includes(build) ? '1' : '',
      QUORATE_TEST_BUNDLE: needs?.includes(bundle) ? '1' : '',
      QUORATE_TIER: tier ?? '',
      QUORATE_CHECK: isVitest ? name : '',
      ...(tier === 'release' && { QUORATE_ALL_SEEDS: '1' }),
      NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/node'),
      PATH: `${join(root, 'node_modules/.bin')}${delimiter}${process.env['PATH'] ?? ''}`,
    },
    // Tests print as they go. The output of a tool is printed only if it fails.
    stdio: tier === undefined ? ['ignore', 'pipe', 'pipe'] : ['ignore', 'inherit', 'inherit'],
    timeout: limitMinutes * 60_000,
    killSignal: 'SIGKILL',
  });
  const output: Buffer[] = [];
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => output.push(chunk));
  const [cpu, [code]] = await Promise.all([once(child, 'exit').then(secondsOfLastChild), once(child, 'close')]);
  if (code !== 0) process.stdout.write(Buffer.concat(output));
  else if (hasFigure) console.log(Buffer.concat(output).toString().trimEnd().split('\n').at(-1));
  const failures = Object.values(readFiles(name)).flatMap((file) => file.failures);
  if (child.killed) failures.push(`It was ended after ${limitMinutes} minutes.`);
  return { passed: code === 0, wall: (performance.now() - started) / 1000, cpu, failures };
}

/** Whether the last run of a check passed, and was on these sources. */
export function hasPassed({ name }: Check, sources: string): boolean {
  const record = readCheck(name);
  return record?.sources === sources && record.passed;
}

/**
 * Runs these checks and those that they need, and returns the outcomes by name. Tools run one to a core. Runs of tests
 * have workers of their own, so they take turns beside the tools.
 */
export async function runAll(chosen: readonly Check[], sources?: string): Promise<Map<string, Outcome>> {
  const all = withNeeds(chosen);
  const ended = new Map(all.map((check) => [check, Promise.withResolvers<void>()]));
  const outcomes = new Map<string, Outcome>();
  async function work(queue: Check[]): Promise<void> {
    for (let check = queue.shift(); check !== undefined; check = queue.shift()) {
      for (const needed of check.needs ?? []) await ended.get(needed)?.promise;
      const outcome = await run(check);
      // A pass beside a failed build may be that of an older build, so a resumed run must not trust it.
      const isTrusted = (check.needs ?? []).every(({ name }) => outcomes.get(name)?.passed);
      writeCheck(check.name, { ...outcome, sources: isTrusted ? sources : undefined });
      console.log(describeOutcome(check.name, outcome));
      outcomes.set(check.name, outcome);
      ended.get(check)?.resolve();
    }
  }
  countedSeconds = childSeconds();
  const { tools = [], tests = [] } = Object.groupBy(all, ({ tier }) => (tier === undefined ? 'tools' : 'tests'));
  await Promise.all([work(tests), ...Array.from({ length: availableParallelism() }, () => work(tools))]);
  return outcomes;
}
