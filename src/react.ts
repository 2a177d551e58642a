/** `quorate/react`: hooks over `quorate/client`. Needs the package `react`. */
'use client';

export {
  type AgentChatTransport,
  type ChatHelpers,
  type ChatHistory,
  chatTransport,
  useChatHistory,
  useChatTransport,
} from './react/chat.ts';
export { type AgentView, type RunView, type StreamView, useAgent, useRun, useStream } from './react/hooks.ts';
export { type ClientView, QuorateProvider, type QuorateProviderProps, useClient } from './react/provider.ts';
