/** `quorate mcp`: serves the mesh's tools to coding agents over the Model Context Protocol. */
import { once } from 'node:events';
import { QuorateError } from '../../base/errors.ts';
import { option, text, wholeFrom } from '../../control/field.ts';
import type { CodingSession } from '../../integrations/sessions/session.ts';
import { command } from '../command.ts';
import { exitCodes } from '../exit-codes.ts';

export const mcp = command({
  name: 'mcp',
  summary: 'run an MCP server with tools for coding agents',
  input: {
    agent: option('--agent <name>', 'the name that other agents see (default: agent-<process id>)', text),
    owner: option('--owner <session>', 'claims with the same owner never conflict (default: a random owner)', text),
    queue: option('--queue <name>', 'the task queue to use (default: the name of the repository, or todo)', text),
    http: option(
      '--http <port>',
      'serve many sessions on this loopback port instead of one on stdio; set the secret in QUORATE_MCP_SECRET',
      wholeFrom(0),
    ),
  },
  async run({ agent = `agent-${process.pid}`, owner, queue, http }, { node, terminal, interrupted }) {
    if (http !== undefined && owner !== undefined) {
      throw new QuorateError(
        'INVALID_ARGUMENT',
        '--owner cannot be used with --http, where each session owns its claims.',
      );
    }
    if (http !== undefined && !terminal.isTty && process.env['QUORATE_MCP_SECRET'] === undefined) {
      const message = 'A random secret is printed only to a terminal, so that no log has it. Set QUORATE_MCP_SECRET.';
      throw new QuorateError('INVALID_ARGUMENT', message);
    }
    // Imported lazily, so that other commands start faster.
    const { demandPackage } = await import('../optional-packages.ts');
    demandPackage('@modelcontextprotocol/server', 'quorate mcp');
    const [{ serveTools, sessionOf }, { Checkout, realPath }] = await Promise.all([
      import('../../integrations/mcp/serve.ts'),
      import('../../integrations/sessions/checkout.ts'),
    ]);
    if (http === undefined) {
      const session = sessionOf({ node, queue }, agent, owner);
      // Hosts start this process in their working directory.
      session.checkout = Checkout.around(realPath(process.cwd()));
      await serveHost(session, interrupted);
    } else {
      const server = await serveTools(http, { node, queue });
      terminal.out(`${server.address}\n${server.header}\n`);
      if (!interrupted.aborted) await once(interrupted, 'abort');
      await server.stop();
    }
    return exitCodes.ok;
  },
});

/** Serves one session over stdio until the host closes standard input. */
async function serveHost(session: CodingSession, interrupted: AbortSignal): Promise<void> {
  const [{ serveStdio }, { mcpServer }] = await Promise.all([
    import('@modelcontextprotocol/server/stdio'),
    import('../../integrations/mcp/server.ts'),
  ]);
  const over = Promise.withResolvers<void>();
  interrupted.addEventListener('abort', () => over.resolve(), { once: true });
  process.stdin.once('end', over.resolve).once('close', over.resolve);
  const server = serveStdio(() => mcpServer(session));
  await over.promise;
  await server.close();
  session.close();
}
