/** `quorate/http`: serves a mesh to programs in other languages, as a `fetch` handler. */

export { httpHandler } from './integrations/http/handler.ts';
export type { HttpOptions } from './integrations/http/options.ts';
