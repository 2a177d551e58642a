/** Runs the story on real processes, and cleans up after it however it ends. */
import { messageOf } from '../../../base/errors.ts';
import { untilAborted } from '../../../base/runtime/waiting.ts';
import { paint } from '../../../control/text.ts';
import type { CommandContext } from '../../command.ts';
import { DemoProcesses } from '../processes.ts';
import { prepareProgram, temporaryFolder } from '../program.ts';
import { hostsIn } from './hosts.ts';
import { Narrator } from './narrator.ts';
import { serveServices } from './services.ts';
import { tellStory } from './story.ts';

const translators = 30;
/** Only ends a demo that hangs. A slow machine may need minutes. */
const deadlineMs = 600_000;

/** Rejects if a check fails, or if it is interrupted. */
export async function runStory({ terminal, interrupted, json }: CommandContext): Promise<void> {
  const deadline = AbortSignal.timeout(deadlineMs);
  const signal = AbortSignal.any([interrupted, deadline]);
  const narrator = new Narrator((text) => signal.aborted || terminal.out(text), json);
  narrator.line(paint.bold('Durable agents work together on three peers, with no server or database.'));
  narrator.line('The processes and kills are real. The model, APIs and cable are stand-ins.');
  const processes = new DemoProcesses();
  using folder = temporaryFolder();
  using services = await serveServices();
  try {
    const program = await prepareProgram(folder.path);
    const settings = { meshName: `demo-${process.pid}`, folder: folder.path, servicesUrl: services.url };
    const hosts = hostsIn(processes, program, settings, signal);
    await untilAborted(tellStory({ hosts, services, narrator }, translators), signal);
  } catch (error) {
    if (interrupted.aborted) throw error;
    const why = deadline.aborted ? `The demo did not end within ${deadlineMs / 1000} s.` : messageOf(error);
    throw new Error([why, ...processes.complaints].join('\n'));
  } finally {
    await processes.kill();
  }
  narrator.line('\nAll checks passed. The agents are in src/cli/demo/story/{team,chain}.ts.');
  narrator.line('To build your own, install Quorate and run:');
  narrator.line(`\n  ${paint.cyan('npx quorate init my-team --template team')}`);
}
