/** The MCP server. It offers a few tools, named after what the model wants to do. They are defined in `tools/`. */
import { McpServer } from '@modelcontextprotocol/server';
import { version } from '../../base/version.ts';
import { readableReply } from '../../control/shell/readable.ts';
import type { CodingSession } from '../sessions/session.ts';
import { refusal, type Tool } from '../sessions/tool.ts';
import { lenient } from './lenient.ts';
import { agents } from './tools/agents.ts';
import { board, files } from './tools/files.ts';
import { tasks } from './tools/tasks.ts';

const instructions =
  'Several agents work here at the same time. Claim files before you edit them, release them when you are done, and leave alone what others hold.';

const tools: Readonly<Record<string, Tool>> = { ...files, ...tasks, ...agents };

export function mcpServer(session: CodingSession): McpServer {
  const server = new McpServer({ name: 'quorate', version }, { instructions });
  for (const [name, { description, input, isReadOnly = false, run }] of Object.entries(tools)) {
    const annotations = isReadOnly ? { annotations: { readOnlyHint: true } } : {};
    server.registerTool(
      name,
      { description, inputSchema: lenient(input), ...annotations },
      async (given, { mcpReq }) => {
        const said = await run(session, given, mcpReq.signal).catch(refusal);
        // No structured content, because hosts would pass that to the model instead of the text.
        return { content: [{ type: 'text' as const, text: `${lost(session)}${readableReply(said)}` }] };
      },
    );
  }
  server.registerResource(
    'board',
    'quorate://board',
    { description: 'Who works on what', mimeType: 'text/plain' },
    async ({ href }) => ({ contents: [{ uri: href, text: readableReply(await board(session)) }] }),
  );
  server.registerPrompt('join_the_team', { description: 'How to work here beside other agents' }, async () => {
    const text = `${instructions} ${readableReply(await board(session))}`;
    return { messages: [{ role: 'user' as const, content: { type: 'text' as const, text } }] };
  });
  return server;
}

/** Returns a warning about lost claims and tasks. Every reply starts with it, as the agent may still be using them. */
function lost(session: CodingSession): string {
  const names = session.takeLost();
  return names.length === 0
    ? ''
    : `You no longer hold ${names.join(', ')}: stop working there until you have it again. `;
}
