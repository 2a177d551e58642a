import { expect, it } from 'vitest';
import { specKey } from '../../../../src/agents/shared/hosts/entries.ts';
import { KindHosts } from '../../../../src/agents/shared/hosts/kind-hosts.ts';
import { shortReference } from '../../../../src/agents/supervised/saves/own-store.ts';
import { SpecStore } from '../../../../src/agents/supervised/specs/spec-store.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { HybridClock } from '../../../../src/base/runtime/hlc.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';

const rng = seededRng(1);

it('keeps nothing of a spec that was replaced, or that had to make room', { tags: ['large'] }, () => {
  const { id: author } = createIdentity();
  const entries = new LocalEntries({ self: author, zone: 'z', nameOf: String, onError: () => undefined });
  const specs = new SpecStore(entries, { wallNow: () => 1 }, new HybridClock(() => 1), shortReference, rng);
  const setAndDelete = (id: string, at: number, parent?: string): void => {
    for (const value of [{ kind: 'k', at, parent }, undefined]) {
      entries.apply([{ author, key: specKey(id), value }]);
      specs.newest(id);
    }
  };
  setAndDelete('child', 1, 'ada');
  setAndDelete('child', 2, 'bob');
  expect([...specs.agents.childrenOf('ada'), ...specs.agents.childrenOf('bob')]).toEqual(['child']);
  for (let n = 0; n < 50_000; n++) setAndDelete(`${n}`, 1);
  expect(specs.newest('child')).toBeUndefined();
  expect([...specs.agents.childrenOf('bob')]).toEqual([]);
});

it('a spec without a first start counts at once, and not only when the agent is stopped', () => {
  const [self, liar] = [createIdentity().id, createIdentity().id];
  const entries = new LocalEntries({ self, zone: 'z', nameOf: String, onError: () => undefined });
  const specs = new SpecStore(entries, { wallNow: () => 1 }, new HybridClock(() => 1), shortReference, rng);
  specs.create('ada', undefined, { kind: 'k', host: self });
  entries.apply([{ author: liar, key: specKey('ada'), value: { kind: 'k', at: 1, term: 2 ** 25 } }]);
  specs.end('ada', 'stopped');
  expect(specs.newest('ada')?.spec.ending).toBe('stopped');
});

it('takes the placeholders of release 40d65591 for no agent and no kind', () => {
  const [self, author] = [createIdentity().id, createIdentity().id];
  const entries = new LocalEntries({ self, zone: 'z', nameOf: String, onError: () => undefined });
  const specs = new SpecStore(entries, { wallNow: () => 1 }, new HybridClock(() => 1), shortReference, rng);
  for (const name of ['quorate.fence\tk', 'k']) {
    entries.apply([
      { author, key: `kind ${name}`, value: { isLeaving: true, isMeasured: false, rules: {} } },
      { author, key: `agent ${name}`, value: { kind: name, at: 1 } },
    ]);
  }
  expect([specs.ids(), [...new KindHosts(entries, { wallNow: () => 1 }).kinds()]]).toEqual([['k'], ['k']]);
});
