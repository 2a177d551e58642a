// Chats use the tools of an MCP server. One agent for each user refreshes the OAuth token.
import { createMCPClient } from '@ai-sdk/mcp';
import type { LanguageModel, ToolSet } from 'ai';
import { defineAgent } from 'quorate';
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

export const chatWith = (model: LanguageModel) =>
  defineChat({
    name: 'chat',
    async settings({ agents, key, defer }) {
      const user = agents.get(login, key.split('/')[0]!);
      const signed: typeof fetch = async (url, { headers, ...init } = {}) => {
        const send = (token: string) =>
          fetch(url, { ...init, headers: { ...headers, authorization: `Bearer ${token}` } });
        const token = await user.token();
        const response = await send(token);
        return response.status === 401 ? send(await user.renew(token)) : response;
      };
      const mcp = await createMCPClient({ transport: { type: 'http', url: process.env.MCP_URL!, fetch: signed } });
      defer(() => mcp.close());
      return { model, tools: (await mcp.tools()) as ToolSet };
    },
  });
