/** Measures how much of a model's context the names, descriptions and schemas of the `quorate mcp` tools take. */
import { Client, InMemoryTransport } from '@modelcontextprotocol/client';
import { mcpServer } from '../../src/integrations/mcp/server.ts';
import { CodingSession } from '../../src/integrations/sessions/session.ts';

/** The tokenizer o200k counts 718 tokens where this gives 739. */
const charactersPerToken = 4;

export async function toolFigures(): Promise<Record<string, number>> {
  const session = new CodingSession({ agent: 'bench', owner: 'bench' }, async () => {
    throw new Error('Listing the tools must not contact a node.');
  });
  const [ours, theirs] = InMemoryTransport.createLinkedPair();
  await mcpServer(session).connect(theirs);
  const client = new Client({ name: 'bench', version: '1' });
  await client.connect(ours);
  const { tools } = await client.listTools();
  await client.close();
  return { mcpTools: tools.length, mcpToolTokens: Math.ceil(JSON.stringify(tools).length / charactersPerToken) };
}
