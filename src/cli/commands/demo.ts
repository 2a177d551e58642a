/** `quorate demo`, which is `npm start`. Alone, it tells the story of durable agents. With anything more, it indexes. */

import { once } from 'node:events';
import type { MeshStatus } from '../../admin.ts';
import { QuorateError } from '../../base/errors.ts';
import { argument, flag, milliseconds, numberFrom, option, text, wholeFrom } from '../../control/field.ts';
import { toJson } from '../../control/json.ts';
import type { Input } from '../../control/operation.ts';
import { invocation } from '../../control/shell/join-line.ts';
import type { Terminal } from '../../control/shell/terminal.ts';
import { paint } from '../../control/text.ts';
import { type CommandContext, command } from '../command.ts';
import type { DemoOptions } from '../demo/indexing/demo.ts';
import { printPlan, printSummary } from '../demo/indexing/summary.ts';
import { exitCodes } from '../exit-codes.ts';

const input = {
  folder: argument('[folder]', 'folder of text to index (default: this one)', text),
  stay: option('--stay', 'keep the mesh running afterwards, so that you can join and query it', flag),
  indexers: option('--indexers <n>', 'number of indexer processes (default 5)', wholeFrom(4), () => 5),
  paceMs: option(
    '--pace <ms>',
    'minimum time per batch, to slow the demo down (default 300; 0 with --json)',
    numberFrom(0),
  ),
  kill: option('--no-kill', 'do not kill a process', flag),
  deadlineMs: option('--deadline <ms>', 'give up after this time (default 120000)', milliseconds, () => 120_000),
};

export const demo = command({
  name: 'demo',
  summary: 'agents that survive kill -9 (npm start)',
  help: `
Without arguments, durable agents on three processes find each other, share out
work, answer a round, tune a variable and meet at a barrier. A runaway chain is
seen and stopped, and a shop sells without a link. The processes are killed on
the way, and the demo checks that no outcome changes.

With a folder or any option, a second demo runs instead: supervised agents
index the folder, and one of their processes is killed halfway through.`,
  input,
  isOffline: true,
  check({ indexers }) {
    if (indexers > 32) throw new QuorateError('INVALID_ARGUMENT', '--indexers can be 32 at most: each is a process.');
  },
  run,
});

async function run(options: Input<typeof input>, context: CommandContext): Promise<number> {
  const { terminal, interrupted, json, typed } = context;
  // The demo's data is temporary, also in a container that is set up for production. Its processes inherit this.
  process.env['QUORATE_THROWAWAY'] = 'true';
  // `kill` is true unless --no-kill was typed.
  const { kill, ...others } = typed;
  const isAlone = !json && kill !== false && Object.values(others).every((word) => word === undefined);
  try {
    if (!isAlone) return await indexFolder(options, context);
    const { runStory } = await import('../demo/story/run.ts');
    return await runStory(context);
  } catch (error) {
    if (!interrupted.aborted) throw error;
    terminal.err('Interrupted; every process of the mesh was stopped.\n');
    return exitCodes.interrupted;
  }
}

async function indexFolder(
  options: Input<typeof input>,
  { terminal, interrupted, json }: CommandContext,
): Promise<number> {
  const { folder = '.', stay, indexers, kill = true } = options;
  const demoOptions: Omit<DemoOptions, 'beforeStop'> = {
    folder,
    indexers,
    paceMs: options.paceMs ?? (json ? 0 : 300),
    kill,
    deadlineMs: options.deadlineMs,
  };
  const quiet: Terminal = { ...terminal, out: () => undefined, isTty: false };
  let ok = false;
  const beforeStop: DemoOptions['beforeStop'] = async ({ mesh, summary, search }) => {
    ok = summary.ok;
    if (json) terminal.out(`${toJson(summary)}\n`);
    else printSummary(terminal, summary);
    if (!stay) {
      if (ok && !json) printHowToBegin(terminal);
      return;
    }
    const answer = async (wanted: string): Promise<unknown> => {
      const { files, agents, top } = await search(String(wanted));
      return { files, agents, top: top.slice(0, 5) };
    };
    await mesh.registry.register('search', answer, { capabilities: ['search-text'] });
    if (!json) printHowToJoin(terminal, mesh.status());
    if (!interrupted.aborted) await once(interrupted, 'abort');
  };
  if (!json) printPlan(terminal, folder, indexers + 1, kill);
  const { runDemo } = await import('../demo/indexing/demo.ts');
  await runDemo({ ...demoOptions, beforeStop }, json ? quiet : terminal, interrupted);
  return ok ? exitCodes.ok : exitCodes.failure;
}

function printHowToBegin(terminal: Terminal): void {
  terminal.out('Try it yourself: run this in two terminals, and the nodes find each other.\n');
  terminal.out(`\n  ${paint.cyan(`${invocation()} up`)}\n\n`);
}

function printHowToJoin(terminal: Terminal, { mesh, addresses }: MeshStatus): void {
  // On the same machine the port is enough, and it keeps the line short.
  const port = /\/tcp\/(\d+)/.exec(addresses[0] ?? '')?.[1];
  terminal.out(`${paint.bold('The mesh stays up until Ctrl-C.')} In another terminal:\n\n`);
  for (const line of [
    'members',
    'agents',
    "call search 'some words'",
    'watch',
    `up --mesh ${mesh} --bootstrap ${port}`,
  ]) {
    terminal.out(`  ${paint.cyan(`${invocation()} ${line}`)}\n`);
  }
  terminal.out('\n');
}
