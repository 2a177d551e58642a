/** Lets a validator take over the bulk changes that no node serves, such as those of a process that has ended. */

import { reportUnless } from '../../../base/catching.ts';
import { type Following, isExpected } from '../../../protocols/store/store.ts';
import type { Home } from '../../../work/homes/homes.ts';
import { bulkTopic } from '../validator/part.ts';
import { readBulkFacts } from './facts.ts';

/** The validator also reads its own state this often, in case it has missed the event on `bulkTopic`. */
const rereadMs = 20_000;

/** Watches for as long as this node is a validator. Returns the function that ends that. */
export function watchUnserved({ store, coordination, onRoleChange }: Home, serve: () => Promise<void>): () => void {
  const { client } = store;
  let following: Following | undefined;
  let hasStopped = false;
  /** The replica's progress when it last had no change to serve. */
  let idleAt: number | undefined;
  const read = async (signal: AbortSignal): Promise<void> => {
    const options = { signal, consistency: 'local' } as const;
    const executed = coordination.status().replica?.executed;
    if (executed !== undefined && executed === idleAt) return;
    if ((await readBulkFacts(client, undefined, options)).isUnserved) await serve();
    else idleAt = executed;
  };
  const onError = reportUnless(store.onError, 'looking for bulk changes', isExpected);
  const update = (): void => {
    if (hasStopped || !coordination.status().validators.includes(store.self)) {
      following?.stop();
      following = undefined;
    } else following ??= client.follow({ topics: [bulkTopic], everyMs: rereadMs, read, onError });
  };
  onRoleChange?.(update);
  update();
  return () => {
    hasStopped = true;
    update();
  };
}
