/** `quorate/http`: serves a mesh to clients, as a `fetch` handler and over WebSocket, and serves its dashboard. */

export { serveClients } from './integrations/clients/gateway.ts';
export type { Gateway, GatewayOptions } from './integrations/clients/options.ts';
export type { Dashboard, DashboardHandlerOptions, DashboardOptions } from './integrations/dashboard/options.ts';
export { dashboardHandler, serveDashboard } from './integrations/dashboard/serve.ts';
export { httpHandler } from './integrations/http/handler.ts';
export type { HttpOptions } from './integrations/http/options.ts';
export { type MetricsHandler, metricsHandler } from './integrations/web/metrics.ts';
