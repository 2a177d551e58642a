/** The compiler checks most of this: each `@ts-expect-error` fails `npm run types` if its line is accepted. */
import { expect, it } from 'vitest';
import { definePrimitive } from '../../../../src/protocols/coordination/primitives/primitive.ts';
import { byName, byPrefix, handleByName } from '../../../../src/protocols/coordination/primitives/scoping.ts';
import { defineRefusals } from '../../../../src/protocols/store/client/answers.ts';

interface Notes {
  read(name: string, options?: { readonly scope?: 'zone' }): Promise<string>;
  list(options?: object): Promise<string[]>;
}

const notesAt = (group: string): Notes => ({ read: async (name) => `${name} at ${group}`, list: async () => [] });
const parts = { reducers: () => [], client: () => notesAt('') };

it('a method goes to the group that its rule names', async () => {
  const [mesh, zone] = [notesAt('mesh'), notesAt('zone')];
  const notes = definePrimitive<Pick<Notes, 'read'>>({ ...parts, scopes: { read: byName } }).scoped({
    prefixes: { cluster: '', home: 'zone/a/', zone: 'zone/a/' },
    newId: () => 'id',
    all: [mesh, zone],
    ownerOf: (name) => (String(name).startsWith('zone/') ? zone : mesh),
  });
  expect([await notes.read('x'), await notes.read('x', { scope: 'zone' })]).toEqual(['x at mesh', 'zone/a/x at zone']);

  // @ts-expect-error `list` has no rule.
  definePrimitive<Notes>({ ...parts, scopes: { read: byName } });
  // @ts-expect-error `list` takes no prefix, so it would list other zones.
  definePrimitive<Notes>({ ...parts, scopes: { read: byName, list: byPrefix } });
  // @ts-expect-error `read` returns no handle, and would lose its options.
  definePrimitive<Pick<Notes, 'read'>>({ ...parts, scopes: { read: handleByName } });
});

it('a reducer refuses only with codes that have a text', () => {
  const { accepted, refused, tooMany } = defineRefusals({ limits: { notes: 'open notes' } });
  expect(() => accepted(tooMany('notes', 3))).toThrow('at most 3 open notes.');

  // @ts-expect-error This limit belongs to another primitive.
  tooMany('barriers', 3);
  // @ts-expect-error This reason has no text.
  refused('CONFLICT', { reason: 'sealed' });
});
