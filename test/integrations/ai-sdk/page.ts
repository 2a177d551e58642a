/** A page of a chat, without a browser. */
import { AbstractChat, type ChatInit, DefaultChatTransport, isToolUIPart, type UIMessage } from 'ai';
import { expect } from 'vitest';
import type { simulateMesh } from '../../../src/testing.ts';

export type Sim = Awaited<ReturnType<typeof simulateMesh>>;

/** The class under `useChat`, with plain state in the place of React's. */
export class Page extends AbstractChat<UIMessage> {
  constructor(
    route: (method: string, request: Request) => Promise<Response>,
    messages: UIMessage[] = [],
    init: ChatInit<UIMessage> = {},
  ) {
    const fetch = async (url: unknown, { method = 'GET', signal, ...rest }: RequestInit = {}) => {
      const response = await route(method, new Request(`http://localhost${url}`, { method, ...rest }));
      return new Response(response.body?.pipeThrough(new TransformStream(), signal ? { signal } : {}), response);
    };
    super({
      ...init,
      id: 'chat/1',
      transport: new DefaultChatTransport({ fetch }),
      state: {
        status: 'ready',
        error: undefined,
        messages,
        pushMessage: (message) => void this.messages.push(structuredClone(message)),
        popMessage: () => void this.messages.pop(),
        replaceMessage: (at, message) => void this.messages.splice(at, 1, structuredClone(message)),
        snapshot: (thing) => structuredClone(thing),
      },
    });
  }

  get text(): string {
    const parts = this.messages.filter(({ role }) => role === 'assistant').flatMap(({ parts }) => parts);
    return parts.map((part) => (part.type === 'text' ? part.text : '')).join('');
  }

  /** Answers all questions of the last message, and resolves when the answer has gone on to its end. */
  async decide(approved: boolean): Promise<void> {
    for (const { approval } of this.lastMessage?.parts.filter(isToolUIPart) ?? []) {
      if (approval !== undefined) await this.addToolApprovalResponse({ id: approval.id, approved });
    }
    await this.sendMessage();
  }
}

export async function until(sim: Sim, holds: () => boolean): Promise<void> {
  for (let round = 0; !holds(); round++) {
    expect(round).toBeLessThan(1_000);
    await sim.advance(100);
  }
}
