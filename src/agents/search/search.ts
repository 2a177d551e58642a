export type { FindOptions, FoundAgent, FoundAgents } from '../../crdt/registry/search.ts';
