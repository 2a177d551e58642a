/**
 * `quorate/react`: hooks over `quorate/client`. Needs the package `react`, 18.2 to 19.
 *
 * During server rendering nothing connects, and the hooks return their empty state. Each hook reports its `error`, and
 * tries again after a temporary one, such as `NO_QUORUM`, and after a refusal with each new token. When an argument or
 * the user changes, no render shows the data of the previous one.
 *
 * @packageDocumentation
 */
'use client';

export type { ChatDecision, SubAgentApproval, SubAgentStatus } from './integrations/ai-sdk/chat/sub-agent-status.ts';
export type { ChatWait } from './integrations/ai-sdk/chat/wait.ts';
export {
  type AgentChatTransport,
  type ChatHelpers,
  type ChatHistory,
  chatTransport,
  useChatHistory,
  useChatTransport,
} from './react/chat.ts';
export { type ChatFile, useChatFile } from './react/chat-file.ts';
export { type AgentView, type RunView, type StreamView, useAgent, useRun, useStream } from './react/hooks.ts';
export { type ClientView, QuorateProvider, type QuorateProviderProps, useClient } from './react/provider.ts';
