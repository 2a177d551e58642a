/** `quorate/a2a`: the Agent2Agent protocol, version 1.0. Needs the package `@a2a-js/sdk`. */

export type { A2aHandler } from './integrations/a2a/handler.ts';
export { a2aHandler } from './integrations/a2a/handler.ts';
export type { A2aOptions } from './integrations/a2a/options.ts';
export type { A2aAnswer, A2aMessage, RegisterA2aOptions } from './integrations/a2a/remote.ts';
export { registerA2a } from './integrations/a2a/remote.ts';
export type { A2aPart, A2aReply, ArtifactOptions, Replies } from './integrations/a2a/replies.ts';
export { reply } from './integrations/a2a/replies.ts';
export type { A2aTask } from './integrations/a2a/task-log.ts';
export { a2aTask } from './integrations/a2a/task-log.ts';
