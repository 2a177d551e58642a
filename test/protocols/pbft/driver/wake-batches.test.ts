import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import { WakeBatches } from '../../../../src/protocols/pbft/driver/client-driver.ts';

/** Lets a crowd get ten replies. Returns the commands of each request after the last one. */
function requestsOf(callers: number, callerMs: number, validators = ['other']) {
  let now = 0;
  const due: (() => void)[] = [];
  const batches = new WakeBatches({ now: () => now }, (run) => void due.push(run));
  const requests: number[][] = [];
  const gathered: number[] = [];
  for (let reply = 0; reply < 10; reply++) {
    requests.length = 0;
    for (let caller = 0; caller < callers; caller++) batches.add(() => void gathered.push(caller));
    while (due.length + gathered.length > 0) {
      const turn = due.splice(0);
      if (gathered.length > 0) {
        now += gathered.length * callerMs;
        batches.onSending('self' as NodeId, validators as NodeId[]);
        requests.push(gathered.splice(0));
      }
      for (const run of turn) run();
    }
  }
  expect(requests.flat()).toEqual(Array.from({ length: callers }, (_, caller) => caller));
  return requests.map(({ length }) => length);
}

test('a crowd stays together if its validator runs on the same thread', () => {
  expect(requestsOf(64, 0.1, ['self'])).toEqual([64]);
});

test('a crowd stays together if each request costs a round among several validators', () => {
  expect(requestsOf(256, 0.1, ['a', 'b', 'c'])).toEqual([256]);
});

test.each([
  { callers: 1, callerMs: 5, requests: [1] },
  { callers: 64, callerMs: 0.025, requests: [64] },
  { callers: 64, callerMs: 0.1, requests: [32, 32] },
  { callers: 300, callerMs: 0.007, requests: [160, 140] },
  { callers: 300, callerMs: 0, requests: [300] },
])('$callers callers that work for $callerMs ms each send $requests, in order', ({ callers, callerMs, requests }) => {
  expect(requestsOf(callers, callerMs)).toEqual(requests);
});
