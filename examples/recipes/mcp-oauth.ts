// Chats use the tools of an MCP server. One agent for each user refreshes the OAuth token.
import { createMCPClient, createMCPTools, type MCPClient } from '@ai-sdk/mcp';
import type { LanguageModel, ToolSet } from 'ai';
import { type Agents, defineAgent } from 'quorate';
import { defineChat } from 'quorate/ai-sdk';

async function refresh(refresh_token: string): Promise<unknown> {
  const body = new URLSearchParams({ grant_type: 'refresh_token', refresh_token, client_id: process.env.CLIENT_ID! });
  const response = await fetch(process.env.TOKEN_URL!, { method: 'POST', body, signal: AbortSignal.timeout(30_000) });
  if (!response.ok) throw new Error(`The token was not refreshed: ${response.status} ${await response.text()}`);
  return response.json();
}

export const login = defineAgent({
  name: 'login',
  state: { access_token: '', refresh_token: '' },
  retryQueries: true,
  actions: {
    signIn: ({ state }, tokens: { access_token: string; refresh_token: string }) => void Object.assign(state, tokens),
    // Actions run one at a time, so only the first chat that reports a token has it refreshed.
    async renew({ state, flow }, rejected: string) {
      if (state.access_token !== rejected) return state.access_token;
      return Object.assign(state, await flow.step('refresh', () => refresh(state.refresh_token))).access_token;
    },
  },
  queries: { token: ({ state }) => state.access_token },
});

async function withMcp<T>(agents: Agents, chatKey: string, use: (mcp: MCPClient) => Promise<T>): Promise<T> {
  const user = agents.get(login, chatKey.split('/')[0]!);
  const signed: typeof fetch = async (url, { headers, ...init } = {}) => {
    const send = (token: string) => fetch(url, { ...init, headers: { ...headers, authorization: `Bearer ${token}` } });
    const token = await user.token();
    const response = await send(token);
    return response.status === 401 ? send(await user.renew(token)) : response;
  };
  const mcp = await createMCPClient({ transport: { type: 'http', url: process.env.MCP_URL!, fetch: signed } });
  return use(mcp).finally(() => mcp.close());
}

export const chatWith = (model: LanguageModel) =>
  defineChat({
    name: 'chat',
    state: { tools: [] as unknown[] },
    async beforeTurn({ state, flow, agents, key }) {
      state.tools = (await flow.step('list tools', () => withMcp(agents, key, (mcp) => mcp.listTools()))).tools;
    },
    settings({ state, agents, key }) {
      const tools = createMCPTools(state.tools) as ToolSet;
      for (const [name, tool] of Object.entries(tools))
        tool.execute = (args, { abortSignal: signal }) =>
          withMcp(agents, key, (mcp) => mcp.callTool({ name, arguments: args, options: { signal: signal! } }));
      return { model, tools };
    },
  });
