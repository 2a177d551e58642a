/** Shared entries for a single-process mesh. Each value has the same size limit as in a cluster; the total has none. */

import { decodeValue, encodeInOrder } from '../../base/encoding/codec.ts';
import { isReordered } from '../../base/encoding/same-value.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import type { Value } from '../../base/value.ts';
import { defaultFeedLimits } from '../../crdt/feeds/limits.ts';
import type { Liveness, SharedEntries } from './shared-entries.ts';
import { ViewedEntries } from './shared-entries.ts';

export interface LocalEntriesOptions {
  readonly self: NodeId;
  readonly zone: string;
  readonly nameOf: (node: NodeId) => string;
  readonly onError: (error: unknown, where: string) => void;
}

export class LocalEntries extends ViewedEntries implements SharedEntries {
  readonly self: NodeId;
  readonly #zone: string;
  readonly nameOf: (node: NodeId) => string;

  constructor({ self, zone, nameOf, onError }: LocalEntriesOptions) {
    super(onError);
    this.self = self;
    this.#zone = zone;
    this.nameOf = nameOf;
  }

  set(key: string, value: Value): void {
    const bytes = encodeInOrder(value);
    const { maxValueBytes } = defaultFeedLimits;
    if (bytes.length > maxValueBytes) {
      throw new QuorateError(
        'PAYLOAD_TOO_LARGE',
        `The value of "${key}" takes ${bytes.length} bytes, and ${maxValueBytes} is the limit; store less, or a reference to it.`,
        { key, limit: maxValueBytes, bytes: bytes.length },
      );
    }
    const former = this.own(key);
    if (former !== undefined && isReordered(encodeInOrder(former), bytes)) return;
    // Store a decoded copy, as other nodes would see it, so that later changes to the caller's object have no effect.
    const copy = decodeValue(bytes);
    if (!copy.ok) {
      throw new QuorateError('UNSUPPORTED_VALUE', `The value of "${key}" would not be readable elsewhere.`, { key });
    }
    this.apply([{ author: this.self, key, value: copy.value }]);
  }

  delete(key: string): void {
    this.apply([{ author: this.self, key, value: undefined }]);
  }

  own(key: string): Value {
    return this.of(key).get(this.self);
  }

  nodes(): readonly NodeId[] {
    return [this.self];
  }

  /** Never calls the listener, because no node can join a single-process mesh. */
  onNodes(_listener: () => void): () => void {
    return () => undefined;
  }

  zoneOf(node: NodeId): string | undefined {
    return node === this.self ? this.#zone : undefined;
  }

  livenessOf(node: NodeId): Liveness {
    return node === this.self ? 'live' : 'unknown';
  }
}
