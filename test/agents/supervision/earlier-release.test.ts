/** A feed that fills up while a node is in the mesh that reads states only from specs. */
import { expect, it } from 'vitest';
import { shortReference } from '../../../src/agents/states/own-store.ts';
import { freshSpec } from '../../../src/agents/supervision/spec.ts';
import { WrittenSpecs } from '../../../src/agents/supervision/written-specs.ts';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { HybridClock } from '../../../src/base/runtime/hlc.ts';
import type { Value } from '../../../src/base/value.ts';
import { defaultFeedLimits } from '../../../src/crdt/feeds/limits.ts';
import { OwnFeed } from '../../../src/crdt/feeds/own-feed.ts';
import { LocalEntries } from '../../../src/protocols/sharing/local-entries.ts';

const state = 'x'.repeat(16_000);

function besideEarlierNode(): WrittenSpecs {
  const identity = createIdentity();
  const feed = new OwnFeed({
    store: 'entries',
    mesh: new Uint8Array(32),
    identity,
    epoch: 1,
    limits: defaultFeedLimits,
  });
  class BoundedEntries extends LocalEntries {
    override set(key: string, value: Value): void {
      feed.set(key, value);
      super.set(key, value);
    }
    override get roomBytes(): number {
      return feed.roomBytes;
    }
  }
  const entries = new BoundedEntries({ self: identity.id, zone: 'z', nameOf: String, onError: () => undefined });
  const specs = new WrittenSpecs(entries, { wallNow: () => 1 }, new HybridClock(() => 1), shortReference);
  entries.apply([
    { author: createIdentity().id, key: 'kind k', value: { isLeaving: false, isMeasured: false, rules: {} } },
  ]);
  expect(specs.mayStore).toBe(false);
  return specs;
}

it('copies of the specs of other nodes leave half of the feed to the own agents', () => {
  const specs = besideEarlierNode();
  for (let n = 0; n < 300; n++) specs.adopt(`copy-${n}`, freshSpec(undefined, { kind: 'k', state }, 1));
  expect(specs.ids().length).toBeGreaterThan(64);
  for (let n = 0; n < 125; n++) specs.create(`own-${n}`, undefined, { kind: 'k', state });
  expect(specs.own('own-124')?.state).toBe(state);
});

it('the states of the agents that ended first make room, and those of running agents do not', () => {
  const specs = besideEarlierNode();
  specs.create('running', undefined, { kind: 'k', state });
  for (let n = 0; n < 300; n++) specs.create(`${n}`, undefined, { kind: 'k', state, ending: 'done' });
  expect(['running', '0', '299'].map((id) => specs.own(id)?.state)).toEqual([state, undefined, state]);
  expect(() => {
    for (let n = 0; n < 300; n++) specs.create(`more-${n}`, undefined, { kind: 'k', state });
  }).toThrow('the limit of one node');
});
