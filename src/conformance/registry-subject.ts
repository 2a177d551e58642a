/** The subject of the registry suite, and helpers for its cases. */
import assert from 'node:assert/strict';
import type { NodeId } from '../base/identity/node-id.ts';
import type { AgentRecord } from '../crdt/registry/record.ts';
import type { AgentHandler } from '../protocols/messaging/messaging.ts';
import type { Registry, RegistryEvent } from '../protocols/registry/registry.ts';
import type { Cases, ConformanceSubject } from './suite.ts';

/** An empty registry without a metadata schema. */
export interface RegistrySubject extends ConformanceSubject {
  readonly registry: Registry;
  /** The node it runs on. */
  readonly self: NodeId;
  /** The zone of that node. */
  readonly zone: string;
}

export type RegistryCases = Cases<RegistrySubject>;

export const handler: AgentHandler = () => undefined;

export const ids = (records: readonly AgentRecord[]): string[] => records.map(({ id }) => id);

/** Returns the next `count` events. */
export async function take(events: AsyncIterator<RegistryEvent>, count: number): Promise<RegistryEvent[]> {
  const taken: RegistryEvent[] = [];
  while (taken.length < count) {
    const { done, value } = await events.next();
    assert.ok(done !== true, `the watch ended after ${taken.length} of ${count} events`);
    taken.push(value);
  }
  return taken;
}

/** Formats events for comparison: `up planner`, `down planner unregistered`. */
export const words = (events: readonly RegistryEvent[]): string[] =>
  events.map((event) => `${event.type} ${event.record.id}${event.type === 'down' ? ` ${event.reason}` : ''}`);
