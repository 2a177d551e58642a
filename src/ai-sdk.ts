/**
 * `quorate/ai-sdk`: connects the AI SDK to a mesh. Needs the package `ai`, version 7.
 *
 * It also serves Mastra, tested with `@mastra/core` 1.85:
 *
 * - `model` and `tools` cannot be functions. A model's name would go to the AI SDK's gateway, not to Mastra's router.
 * - Tools of `createTool` become steps too. The approvals of {@link durable} do not apply, and Mastra's own need its
 *   storage.
 * - Mastra has its own copy of the SDK's types, so write `meshTools(mesh) as ToolsInput`. Each replay must get the same
 *   tools, so wait for the agents of other processes before you define the workflow.
 *
 * @packageDocumentation
 */

export type { MeshToolsOptions } from './integrations/agent-tools.ts';
export { type DefineChatOptions, defineChat } from './integrations/ai-sdk/chat/define-chat.ts';
export { chatsOf } from './integrations/ai-sdk/chat/serving.ts';
export type { ChatMessage } from './integrations/ai-sdk/chat/stored-message.ts';
export type { ChatDecision, SubAgentApproval, SubAgentStatus } from './integrations/ai-sdk/chat/sub-agent-status.ts';
export type {
  ChatApi,
  ChatAuthor,
  ChatCode,
  ChatContext,
  ChatMessageOptions,
  ChatOptions,
  ChatSettings,
  ChatSettingsContext,
  ChatStep,
  Chats,
  ChatTurn,
  ChatUsage,
  EndedChatTurn,
} from './integrations/ai-sdk/chat/types.ts';
export type { ChatWait } from './integrations/ai-sdk/chat/wait.ts';
export { type DurableOptions, durable } from './integrations/ai-sdk/durable.ts';
export { meshTools } from './integrations/ai-sdk/mesh-tools.ts';
export { shared } from './integrations/ai-sdk/shared.ts';
export type { SharedOptions } from './integrations/ai-sdk/shared-options.ts';
export { type SubAgentOptions, subAgent } from './integrations/ai-sdk/sub-agent.ts';
export { stepOf, type ToolStepOptions } from './integrations/ai-sdk/tool-steps.ts';
