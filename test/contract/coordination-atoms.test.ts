import { describe, test } from 'vitest';
import { MapReducer } from '../../src/protocols/coordination/primitives/atoms/map-reducer.ts';
import { CounterReducer, SequenceReducer } from '../../src/protocols/coordination/primitives/atoms/number-reducers.ts';
import { atomsOver } from '../../src/protocols/coordination/primitives/atoms/ordered-atoms.ts';
import { NameClaims } from '../../src/protocols/coordination/primitives/names/name-claims.ts';
import { NamesReducer } from '../../src/protocols/coordination/primitives/names/reducer.ts';
import { localNode, SharedOrder, withRows } from '../protocols/store/local-store.ts';
import { atomsConformance } from './suites/coordination-atoms.ts';
import { namesConformance } from './suites/coordination-names.ts';

const atomReducers = () => [new SequenceReducer(), new CounterReducer(), new MapReducer()];
const nothing = async (): Promise<void> => undefined;

describe('in one process', () => {
  atomsConformance({
    test,
    create: async () => ({ nodes: [atomsOver(localNode(atomReducers()).store)], stop: nothing }),
  });
  namesConformance({
    test,
    create: async () => {
      const { store } = localNode(withRows(new NamesReducer()));
      const names = new NameClaims(store);
      return { nodes: [{ names, id: store.self }], stop: () => names.stop() };
    },
  });
});

describe('for several nodes that share an order', () => {
  atomsConformance({
    test,
    create: async () => {
      const shared = new SharedOrder(atomReducers());
      return { nodes: [atomsOver(shared.node()), atomsOver(shared.node())], stop: nothing };
    },
  });
  namesConformance({
    test,
    create: async () => {
      const shared = new SharedOrder(withRows(new NamesReducer()));
      const node = () => {
        const store = shared.node();
        return { names: new NameClaims(store), id: store.self };
      };
      const nodes = [node(), node()] as const;
      return { nodes, stop: async () => void (await Promise.all(nodes.map(({ names }) => names.stop()))) };
    },
  });
});
