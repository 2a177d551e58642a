import { expect, it } from 'vitest';
import { createIdentity } from '../../../src/base/identity/identity.ts';
import { Accuser } from '../../../src/protocols/membership/accuser.ts';

it('drops the finding about a node that the view has forgotten', () => {
  const [self, peer] = [createIdentity().id, createIdentity().id];
  let member: object | undefined;
  const written: string[] = [];
  const accuser = new Accuser({
    self,
    clock: { wallNow: () => 1 },
    incarnation: () => 1,
    write: (write: () => void) => write(),
    feeds: { set: (_store: string, key: string) => written.push(key) },
    detector: { accused: () => [peer], status: () => undefined },
    view: {
      get: () => member,
      unanswering: () => [],
      ownAccused: () => [],
      ownAccusation: () => undefined,
      rings: { observersOf: () => [self] },
    },
  } as never);
  accuser.found(peer, 'silent' as never, '');
  accuser.prune();
  // A finding is visible only by being published.
  member = { state: 'alive', incarnation: 1 };
  accuser.publish();
  expect(written).toEqual([]);
});
