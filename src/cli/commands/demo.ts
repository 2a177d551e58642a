/** `quorate demo`, which is `npm start`. It tells the story of durable agents. */

import { type CommandContext, command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';

export const demo = command({
  name: 'demo',
  summary: 'watch agents work together and survive kill -9',
  help: `
Durable agents on three processes find each other, share out work, answer a
round, tune a variable and meet at a barrier. A runaway chain is seen and
stopped, and a shop sells without a link. The processes are killed on the way,
and the demo checks that no outcome changes.

With --json, it prints only its checks, each as { claim, holds }.`,
  input: {},
  isOffline: true,
  run: (_, context) => run(context),
});

async function run(context: CommandContext): Promise<number> {
  const { terminal, interrupted } = context;
  // The demo's data is temporary, also in a container that is set up for production. Its processes inherit this.
  process.env['QUORATE_THROWAWAY'] = 'true';
  try {
    const { runStory } = await import('../demo/story/run.ts');
    await runStory(context);
    return exitCodes.ok;
  } catch (error) {
    if (!interrupted.aborted) throw error;
    terminal.err('Interrupted; every process of the mesh was stopped.\n');
    return exitCodes.interrupted;
  }
}
