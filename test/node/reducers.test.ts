import { expect, it } from 'vitest';
import { createReducers } from '../../src/node/reducers.ts';

it('visits the reducers after a restore in the order of the released formats', () => {
  const visited = createReducers(() => true, []).filter((reducer) => 'recovered' in reducer);
  expect(visited.map(({ name }) => name)).toEqual(['map', 'journal', 'standIns', 'homes', 'channels', 'links']);
});
