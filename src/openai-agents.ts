/** `quorate/openai-agents`: connects the OpenAI Agents SDK to a mesh. Needs the package `@openai/agents`, 0.19 or 0.20. */

export type { MeshToolsOptions } from './integrations/agent-tools.ts';
export { type DurableOptions, type DurableRunner, durable } from './integrations/openai-agents/durable.ts';
export { meshTools } from './integrations/openai-agents/mesh-tools.ts';
export { MeshSession, type MeshSessionOptions } from './integrations/openai-agents/session.ts';
export { stepOf, type ToolStepOptions } from './integrations/openai-agents/tool-steps.ts';
