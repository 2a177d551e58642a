import { expect, it, vi } from 'vitest';
import { shortReference } from '../../../../src/agents/supervised/saves/own-store.ts';
import type { Spec } from '../../../../src/agents/supervised/specs/spec.ts';
import { SpecStore } from '../../../../src/agents/supervised/specs/spec-store.ts';
import { createIdentity } from '../../../../src/base/identity/identity.ts';
import { seededRng } from '../../../../src/base/runtime/clock.ts';
import { HybridClock } from '../../../../src/base/runtime/hlc.ts';
import type { FormerFeed } from '../../../../src/crdt/feeds/feed-file.ts';
import { LocalEntries } from '../../../../src/protocols/sharing/local-entries.ts';

const rng = seededRng(1);

const today = Date.UTC(2026, 0);
const year = 365 * 86_400_000;

function node(now: number, self = createIdentity().id) {
  const clock = { now, wallNow: () => clock.now };
  const entries = new LocalEntries({ self, zone: 'z', nameOf: String, onError: () => undefined });
  const specs = new SpecStore(entries, clock, new HybridClock(clock.wallNow), shortReference, rng);
  return { self, clock, entries, specs };
}
type Node = ReturnType<typeof node>;

function hostOfAda(): Node {
  const host = node(today);
  host.specs.create('ada', undefined, { kind: 'counter', host: host.self, state: 1 });
  return host;
}

function stateRead(reader: Node, { self, entries }: Node): unknown {
  const feed = { author: self, store: 'entries', entries: new Map([['agent ada', entries.own('agent ada')]]) };
  return reader.specs.former([feed as unknown as FormerFeed]).get('ada')?.[0]?.spec.state;
}

it.each([year, -year])('keeps what an agent saves while and after its clock is off by %i ms', (offMs) => {
  const host = hostOfAda();
  for (const now of [today + offMs, today]) {
    host.clock.now = now;
    host.specs.write('ada', host.specs.newest('ada')?.spec as Spec, { state: now });
    expect(host.specs.own('ada')?.state).toBe(now);
    expect(stateRead(node(today), host)).toBe(now);
  }
});

it('keeps the agents of a node that starts in 1970', () => {
  const host = hostOfAda();
  expect(stateRead(node(0, host.self), host)).toBe(1);
});

it('reads the agents of other nodes as soon as the clock is set', () => {
  const [host, reader] = [hostOfAda(), node(0)];
  expect(stateRead(reader, host)).toBeUndefined();
  reader.clock.now = today;
  expect(stateRead(reader, host)).toBe(1);
});

/** Lets the reader see the host's spec as that of a lost node, from now on. */
function show(reader: Node, host: Node): void {
  vi.spyOn(reader.entries, 'hiddenOf').mockImplementation((key) => new Map([[host.self, host.entries.own(key)]]));
}

it('revises the current spec when the clock is set', () => {
  const [host, reader] = [hostOfAda(), node(0)];
  show(reader, host);
  reader.specs.create('ada', undefined, { kind: 'counter' });
  expect(reader.specs.newest('ada')?.author).toBe(reader.self);
  reader.clock.now = today;
  expect(reader.specs.newest('ada')?.author).toBe(host.self);
});

it('follows an agent that it knows after its clock was set back', () => {
  const [host, reader] = [hostOfAda(), node(today)];
  const spec = host.specs.newest('ada')?.spec as Spec;
  reader.specs.restore('ada', [{ author: host.self, spec }]);
  reader.clock.now = today - year;
  host.specs.write('ada', spec, { term: 1 });
  show(reader, host);
  reader.specs.restore('ada', [{ author: host.self, spec }]);
  expect(reader.specs.newest('ada')?.spec.term).toBe(1);
});

it('a node in 1970 that starts an existing agent again gets its saved state', () => {
  const [host, reader] = [hostOfAda(), node(0)];
  const spec = host.specs.newest('ada')?.spec as Spec;
  host.specs.write('ada', spec, host.specs.nextSave('ada', spec, spec, 2));
  show(reader, host);
  reader.specs.create('ada', undefined, { kind: 'counter', host: reader.self });
  expect(reader.specs.newest('ada')?.siblings.map((sibling) => sibling.spec.state)).toEqual([2]);
});
