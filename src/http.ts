/** `quorate/http`: serves a mesh to clients, as a `fetch` handler and over WebSocket. */

export { serveClients } from './integrations/clients/gateway.ts';
export type { Gateway, GatewayOptions } from './integrations/clients/options.ts';
export { httpHandler } from './integrations/http/handler.ts';
export type { HttpOptions } from './integrations/http/options.ts';
