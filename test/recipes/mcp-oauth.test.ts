import { createMcpHandler, McpServer } from '@modelcontextprotocol/server';
import { expect, it, vi } from 'vitest';
import * as z from 'zod';
import { chatsOf } from '../../src/ai-sdk.ts';
import { until } from '../integrations/ai-sdk/page.ts';
import { calls, outputsIn, says, scripted } from '../integrations/ai-sdk/scripted.ts';
import { fromSources, hosting, serveFetch } from './hosts.ts';

const { chatWith, login } = await fromSources(() => import('../../examples/recipes/mcp-oauth.ts'));

const tokensOf = (generation: number) => ({ access_token: `a${generation}`, refresh_token: `r${generation}` });

/** Serves MCP and a token endpoint. Refresh tokens rotate, and the last spent one has a grace period. */
function provider() {
  const p = { generation: 0, isExpired: true, rejected: 0, refreshes: [] as string[], hold() {} };
  const mcp = createMcpHandler(() => {
    const server = new McpServer({ name: 'weather', version: '1' });
    server.registerTool('weather', { inputSchema: z.object({ city: z.string() }) }, ({ city }) => ({
      content: [{ type: 'text', text: `Sun in ${city}` }],
    }));
    return server;
  });
  async function refresh(form: URLSearchParams): Promise<Response> {
    const token = form.get('refresh_token')!;
    p.refreshes.push(token);
    const isValid = token === `r${p.generation}` || token === `r${p.generation - 1}`;
    if (!isValid || form.get('grant_type') !== 'refresh_token' || form.get('client_id') !== 'app')
      return Response.json({ error: 'invalid_grant' }, { status: 400 });
    const tokens = tokensOf(++p.generation);
    p.isExpired = false;
    await p.hold();
    return Response.json({ ...tokens, token_type: 'Bearer' });
  }
  serveFetch(async (request) => {
    if (request.url.endsWith('/token')) return refresh(new URLSearchParams(await request.text()));
    if (!p.isExpired && request.headers.get('authorization') === `Bearer a${p.generation}`) return mcp.fetch(request);
    p.rejected += 1;
    return new Response(null, { status: 401 });
  });
  const url = 'http://provider.invalid';
  vi.stubEnv('MCP_URL', `${url}/mcp`).stubEnv('TOKEN_URL', `${url}/token`).stubEnv('CLIENT_ID', 'app');
  return p;
}

/** The model repeats what the tool has said. `thinking` runs before it calls the tool. */
async function signedIn(thinking: () => unknown = () => {}) {
  const model = scripted(async (_, prompt) => {
    if (prompt.at(-1)!.role === 'tool') return says(JSON.stringify(outputsIn(prompt)));
    await thinking();
    return calls(['weather', { city: 'Rome' }]);
  });
  const chat = chatWith(model);
  const { sim, mesh, loseHost } = await hosting([login, chat]);
  const ada = mesh.agents.get(login, 'ada');
  await ada.signIn(tokensOf(0));
  const chats = chatsOf(mesh, chat);
  async function ask(id: number): Promise<string> {
    const { type } = await (await chats.send(`ada/${id}`, 'Weather?')).result();
    if (type === 'error') throw new Error('The turn has failed.');
    return JSON.stringify((await chats.messages(`ada/${id}`)).at(-1)!.parts.at(-1));
  }
  return { sim, chats, ada, ask, loseHost };
}

const sunny = expect.stringContaining('Sun in Rome');

it('parallel chats share each refresh, also one in mid-turn whose answer is lost with the host', async () => {
  const p = provider();
  let thoughts = 0;
  const { sim, ask, loseHost } = await signedIn(async () => {
    if (++thoughts === 4) p.isExpired = true; // All have listed the tools, and none has called one.
    await until(sim, () => thoughts >= 4);
  });
  p.hold = async () => {
    await until(sim, () => p.rejected >= (p.generation === 1 ? 4 : 8));
    if (p.generation === 2) loseHost();
  };
  expect(await Promise.all([1, 2, 3, 4].map(ask))).toEqual(Array(4).fill(sunny));
  expect(p.refreshes).toEqual(['r0', 'r1', 'r1']);
});

it('Stop does not discard a refresh that the settings wait for', async () => {
  const p = provider();
  const { sim, chats, ask } = await signedIn();
  p.hold = () => sim.advance(30_000);
  await chats.send('ada/1', 'Weather?');
  await until(sim, () => p.refreshes.length === 1);
  await chats.stop('ada/1');
  expect([await ask(2), p.refreshes]).toEqual([sunny, ['r0']]);
});

it('turns fail while the refresh token is refused, and work after a new sign-in', async () => {
  const p = provider();
  const { ada, ask } = await signedIn();
  p.generation = 5;
  await expect(ask(1)).rejects.toThrow('The turn has failed.');
  await ada.signIn(tokensOf(5));
  expect(await ask(1)).toEqual(sunny);
});
