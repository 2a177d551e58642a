/** What a run costs in messages, and that the shortcuts for a run of the starting node lose nothing. */
import { describe, expect, it, vi } from 'vitest';
import { decodePayload } from '../../../src/base/encoding/codec.ts';
import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import { SharedOrder, settle } from '../../protocols/store/local-store.ts';
import { outcomeOf, until } from './waiting.ts';

const kindOf = (bytes: Uint8Array): string =>
  (decodePayload(bytes) as unknown as { value: { kind: string } }).value.kind;

/** A node that defines some workflows, and logs what it sends and hears. */
async function worker(shared = new SharedOrder([createJournal()])) {
  const store = shared.node();
  const { submit, query, subscribe } = store.ordering;
  const [log, keys] = [[] as string[], [] as string[]];
  /** The next answer of each of these kinds is held back until its promise resolves. */
  const held = new Map<string, Promise<void>>();
  const logged = (send: typeof submit) => async (bytes: Uint8Array) => {
    const kind = kindOf(bytes);
    const gate = held.get(kind);
    held.delete(kind);
    log.push(kind);
    const answer = await send(bytes);
    await gate;
    return answer;
  };
  Object.assign(store.ordering, {
    submit: logged(submit),
    query: logged(query),
    subscribe: ((topic, subscriber) => {
      log.push('subscribe');
      return subscribe(topic, (payload) => {
        log.push('event');
        subscriber(payload);
      });
    }) as typeof subscribe,
  });
  const workflows = new MeshWorkflows(store);
  const step = (flow: Flow) => flow.step('step', ({ key }) => keys.push(key), { input: 'shown' });
  workflows.define('three', async (flow) => [await step(flow), await step(flow), await step(flow)].length);
  workflows.define('parent', (flow) => flow.child('three'));
  workflows.define('waits', async (flow) => (await step(flow)) && flow.event('go'));
  await shared.clock.advance(100);
  log.length = 0;
  const hold = (kind: string): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    held.set(kind, promise);
    return resolve;
  };
  return { shared, store, workflows, log, keys, hold };
}

const appends = (count: number): string[] => Array(count).fill('journal.append');

describe('a run that its starter executes', () => {
  it('takes one command to start, one for each step and one to end', async () => {
    const { workflows, log } = await worker();
    expect(await (await workflows.start('three')).result()).toBe(3);
    expect(log).toEqual(['journal.start', ...appends(4)]);
  });

  it('makes no signal and sets no timer for a step that needs none', async () => {
    const { shared, workflows } = await worker();
    await (await workflows.start('three')).result();
    using signals = vi.spyOn(AbortController.prototype, 'signal', 'get');
    using timers = vi.spyOn(shared.clock, 'after');
    await (await workflows.start('three')).result();
    expect([signals.mock.calls.length, timers.mock.calls.length]).toEqual([0, 0]);
  });

  it('gives a step its signal in a copy of its context too', async () => {
    const { workflows } = await worker();
    const copy = (context: object) => Object.entries({ ...context }).map(([name, value]) => `${name} ${typeof value}`);
    const run = await workflows.define('copies', (flow) => flow.step('copy', copy)).start();
    expect(await run.result()).toEqual(['key string', 'token number', 'attempt number', 'signal object']);
  });

  it('needs no read for a child either', async () => {
    const { workflows, log } = await worker();
    expect(await (await workflows.start('parent')).result()).toBe(3);
    expect(log).toEqual(['journal.start', 'journal.start', ...appends(6)]);
  });

  it('is one only while no other node has fewer', async () => {
    const one = await worker();
    const other = await worker(one.shared);
    for (const starter of [one, other]) {
      await (await starter.workflows.start('three')).result();
      expect(starter.keys.splice(0)).toHaveLength(3);
    }
    for (let count = 0; count < 6; count++) await one.workflows.start('waits');
    await one.shared.clock.advance(10);
    expect([one.keys.length, other.keys.length]).toEqual([3, 3]);
  });

  it('has other keys when its id is used again', async () => {
    const { workflows, keys } = await worker();
    for (const _ of [1, 2]) {
      const run = await workflows.start('three', 0, { id: 'a' });
      await run.result();
      await run.delete();
      await expect(run.result()).rejects.toMatchObject({ code: 'NOT_FOUND' });
    }
    expect([keys[0], keys[3]]).toEqual(['a/step.0', expect.stringMatching(/^a~\d+\/step\.0$/)]);
  });

  it.each(['after', 'later'] as const)(
    'runs once, and soon, if the outcome of its start is unknown: %s',
    async (fault) => {
      const { shared, store, workflows, keys } = await worker();
      const began = shared.clock.now();
      shared.fail(store.self, fault);
      const result = workflows.start('three').then((run) => run.result());
      expect(await outcomeOf(shared, result)).toBe(3);
      expect(shared.clock.now() - began).toBeLessThan(500);
      await shared.clock.advance(5_000);
      expect(keys).toHaveLength(3);
    },
  );

  it('runs once if it has ended before the answer to its start arrives', async () => {
    const { shared, workflows, keys, hold } = await worker();
    const release = hold('journal.start');
    const starting = workflows.start('three');
    await until(shared, () => keys.length === 3);
    release();
    expect(await (await starting).result()).toBe(3);
    await shared.clock.advance(5_000);
    expect(keys).toHaveLength(3);
  });

  it('runs once if a read that lists it arrives after its end', async () => {
    const { shared, workflows, keys, log, hold } = await worker();
    const [started, listed] = [hold('journal.start'), hold('journal.owned')];
    const starting = workflows.start('three');
    await until(shared, () => log.includes('journal.owned'));
    started();
    await (await starting).result();
    listed();
    await shared.clock.advance(5_000);
    expect(keys).toHaveLength(3);
  });

  it('hears at once of a cancellation that overtakes the answer to its start', async () => {
    const { workflows, hold } = await worker();
    const [started, listed] = [hold('journal.start'), hold('journal.owned')];
    const starting = workflows.start('waits', 0, { id: 'a' });
    await settle();
    await workflows.get('a').cancel();
    started();
    const run = await starting;
    listed();
    await expect(run.result()).rejects.toMatchObject({ data: { state: 'cancelled' } });
  });

  it('does not hide a run that the node was given just before', async () => {
    const { shared, workflows, keys, hold } = await worker();
    const other = new MeshWorkflows(shared.node());
    const listed = hold('journal.owned');
    for (const starter of [other, other, workflows]) await starter.start('three');
    listed();
    await shared.clock.advance(10);
    expect(keys).toHaveLength(9);
  });

  it('gives its result only when that is stored', async () => {
    const { shared, workflows, hold } = await worker();
    const run = await workflows.start('waits');
    let result: unknown;
    void run.result().then((value) => {
      result = value;
    });
    await shared.clock.advance(10);
    const release = hold('journal.append');
    await run.signal('go', 7);
    await shared.clock.advance(10);
    expect(result).toBeUndefined();
    release();
    await settle();
    expect(result).toBe(7);
  });

  it('gives its result after it has moved, and heeds timeouts and signals before that', async () => {
    const one = await worker();
    const { shared } = one;
    const idle = one.workflows.define('moves', (flow) => flow.event('go'));
    const run = await idle.start();
    const impatient = new AbortController();
    const results = [run.result({ timeoutMs: 200 }), run.result({ signal: impatient.signal }), run.result()];
    const [late, aborted, moved] = results.map((result) => result.catch((error: unknown) => error));
    impatient.abort('enough');
    expect(await aborted).toBe('enough');
    expect(await outcomeOf(shared, late as Promise<unknown>)).toMatchObject({ code: 'TIMED_OUT' });
    (await worker(shared)).workflows.define('moves', (flow) => flow.event('go'));
    await idle.dispose();
    await run.signal('go', 7);
    expect(await outcomeOf(shared, moved as Promise<unknown>)).toBe(7);
  });
});
