/** `quorate/ai-sdk`: connects the AI SDK to a mesh. Needs the package `ai`, version 7. */

export type { MeshToolsOptions } from './integrations/agent-tools.ts';
export { meshTools } from './integrations/ai-sdk/mesh-tools.ts';
