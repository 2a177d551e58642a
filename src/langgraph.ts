/**
 * `quorate/langgraph`: keeps the threads and the memory of LangGraph in a mesh. Needs the packages `@langchain/core` and
 * `@langchain/langgraph-checkpoint`, which come with LangGraph 1.7.
 */

export type { MeshToolsOptions } from './integrations/agent-tools.ts';
export { meshTools } from './integrations/langgraph/mesh-tools.ts';
export type { MeshSaverOptions, PruneOptions } from './integrations/langgraph/saver.ts';
export { MeshSaver } from './integrations/langgraph/saver.ts';
export type { MeshStoreOptions } from './integrations/langgraph/store.ts';
export { MeshStore } from './integrations/langgraph/store.ts';
