// biome-ignore-all lint/suspicious/noExplicitAny: the values are of every type
/** The compiler checks these. `npm test -- tool-types` runs it. */
import { expectTypeOf, it } from 'vitest';
import type { AgentRef, Flow, Value } from '../../src/index.ts';
import { Answer } from '../values.ts';

it('a result has its getters, and no methods', () => {
  void (async (flow: Flow, ref: AgentRef<{ ask(): Answer; all(): AsyncIterable<Answer> }>) => {
    const answer = await flow.step('llm', async () => new Answer(''));
    expectTypeOf(answer.last.text).toEqualTypeOf<string>();
    expectTypeOf(answer.shout).toBeNever();
    expectTypeOf(answer).toExtend<Answer>();
    const { list } = await flow.step('inside', ({ key }) => ({ list: [new Answer(key)] }));
    // @ts-expect-error The method does not arrive.
    list.map((one) => one.shout());
    expectTypeOf((await ref.ask()).shout).toBeNever();
    for await (const item of ref.all.stream()) expectTypeOf(item.shout).toBeNever();
  });
});

it('plain data keeps its type', () => {
  type Data = { at: Date; bytes: Uint8Array; byName: Map<string, number[]>; error?: Error; next?: Data };
  void (async (flow: Flow, data: Data, value: Value, anything: any) => {
    expectTypeOf(await flow.step('a', () => data)).toEqualTypeOf<Data>();
    expectTypeOf(await flow.step('b', () => value)).toEqualTypeOf<Value>();
    expectTypeOf(await flow.step('c', () => anything)).toBeAny();
    expectTypeOf(await flow.step('d', () => {})).toBeVoid();
    expectTypeOf(await flow.step<number>('e', () => 1, { undo: (n) => n.toFixed() })).toBeNumber();
  });
});

it('generic helpers compile', () => {
  void (<T>(flow: Flow, f: () => T): Promise<T> => flow.step('x', f));
  void (<T>(ref: AgentRef<{ get(): { value: T } }>): Promise<{ value: T }> => ref.get());
  void (async <T>(flow: Flow, f: () => Promise<T>, other: T): Promise<T[]> => {
    const list = await flow.step('x', async () => [await f()] as T[]);
    list.push(other);
    let last = await flow.step('y', async () => ({ value: other }));
    last = { value: other };
    return [...list, last.value];
  });
});
