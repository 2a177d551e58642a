/** Recognises hosting platforms by the variables that they set. */
import { leastStopMs } from './runtime/stop-budget.ts';

export interface HostingPlatform {
  readonly name: string;
  readonly variable: string;
  /** The time from SIGTERM to SIGKILL: the platform's default, or what docs/operations/containers.md says to set. */
  readonly stopSeconds: number;
}

const platforms: readonly HostingPlatform[] = [
  { name: 'Fly.io', variable: 'FLY_APP_NAME', stopSeconds: 30 },
  { name: 'Railway', variable: 'RAILWAY_SERVICE_ID', stopSeconds: 30 },
  { name: 'Render', variable: 'RENDER', stopSeconds: 30 },
  { name: 'Cloud Run', variable: 'K_SERVICE', stopSeconds: 10 },
  { name: 'ECS', variable: 'ECS_CONTAINER_METADATA_URI_V4', stopSeconds: 30 },
];

export const hostingPlatformOf = (env: NodeJS.ProcessEnv): HostingPlatform | undefined =>
  platforms.find(({ variable }) => env[variable]);

export const isProduction = (env: NodeJS.ProcessEnv): boolean =>
  env['NODE_ENV'] === 'production' || hostingPlatformOf(env) !== undefined;

/** Whether a node must keep what it confirms. Tests and development containers lose their data on purpose. */
export const mustKeepData = (env: NodeJS.ProcessEnv): boolean =>
  isProduction(env) && !/^(1|true|yes|on)$/i.test(env['QUORATE_THROWAWAY']?.trim() ?? '');

/** The least time for the stop of a program and its node. The node needs half of it. */
export const leastStopSeconds = (2 * leastStopMs) / 1_000;
