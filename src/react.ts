/** `quorate/react`: hooks over `quorate/client`. Needs the package `react`. */
'use client';

export { type AgentView, type RunView, type StreamView, useAgent, useRun, useStream } from './react/hooks.ts';
export { type ClientView, QuorateProvider, type QuorateProviderProps, useClient } from './react/provider.ts';
