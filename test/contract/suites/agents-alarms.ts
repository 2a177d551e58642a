/** The cases of the conformance suite for `Agents` that are about alarms. */
import assert from 'node:assert/strict';
import type { Agents } from '../../../src/agents/api/agents.ts';
import type { AgentAlarms, AlarmOptions } from '../../../src/agents/api/alarms.ts';
import type { AgentContext } from '../../../src/agents/api/factory.ts';
import { defineAgent } from '../../../src/agents/durable/definition/define-agent.ts';
import { type AgentNode, eventually, failure, type MeshSubject, three } from '../../../src/conformance/suite.ts';

type Subject = MeshSubject<AgentNode & { readonly agents: Agents }>;

const hourMs = 3_600_000;

/** Hosts a kind on all nodes. `alarmsOf` wakes an agent, and resolves with the alarms of that instance. */
async function hostClock({ nodes }: Subject) {
  const rung: string[] = [];
  const instances = new Map<string, AgentAlarms>();
  const clock = defineAgent({
    name: 'clock',
    idleMs: hourMs,
    local: ({ id, alarms }) => void instances.set(id, alarms),
    actions: { ring: ({ id }, note: string) => void rung.push(`${id} ${note}`) },
    queries: { hello: ({ id }) => id },
  });
  for (const { agents } of nodes) agents.host(clock);
  await eventually('all know who hosts clocks', () =>
    nodes.every(({ agents }) => agents.plan('clock')[0]?.fitting === nodes.length),
  );
  const alarmsOf = async (key: string): Promise<AgentAlarms> =>
    instances.get(await nodes[0].agents.get(clock, key).hello()) as AgentAlarms;
  return { rung, alarmsOf };
}

const namesIn = async (alarms: AgentAlarms): Promise<string[]> => (await alarms.list()).map(({ name }) => name);

export const alarmCases: Record<string, (subject: Subject) => Promise<void>> = {
  'an alarm wakes its agent, calls its method once, and is then gone': async (subject) => {
    const { rung, alarmsOf } = await hostClock(subject);
    await (await alarmsOf('ada')).set('ring', { delayMs: 200, input: 'tea' });
    await three(subject)[1].agents.stop('clock/ada');
    await eventually('it has rung', () => rung.length > 0);
    assert.deepEqual(await (await alarmsOf('ada')).list(), []);
    assert.deepEqual(rung, ['clock/ada tea']);
  },

  'the handler of an alarm can set it again, also in an agent that never sleeps': async (subject) => {
    const rung: string[] = [];
    const timer = ({ alarms }: AgentContext) => ({
      async count(left: number) {
        rung.push(`${left}`);
        if (left > 0) await alarms.set('count', { delayMs: 0, input: left - 1 });
      },
    });
    for (const { agents } of subject.nodes) agents.define('timer', timer);
    await subject.nodes[0].agents.get<ReturnType<typeof timer>>('timer', 'ada').count(3);
    await eventually('it has counted down', () => rung.length === 4);
    assert.deepEqual(rung, ['3', '2', '1', '0']);
  },

  'alarms are listed, replaced and deleted by name': async (subject) => {
    const { rung, alarmsOf } = await hostClock(subject);
    const alarms = await alarmsOf('ada');
    const at = Date.UTC(2200, 0);
    await alarms.set('a', { at, method: 'ring', input: 'old' });
    await alarms.set('b', { everyMs: hourMs });
    const before = await alarms.list();
    assert.deepEqual(before[0], { name: 'a', method: 'ring', at, next: at });
    await alarms.set('b', { everyMs: hourMs });
    assert.deepEqual(await alarms.list(), before);
    await alarms.set('a', { delayMs: 0, method: 'ring', input: 'new' });
    await eventually('it has rung', () => rung.length > 0);
    assert.deepEqual([await alarms.delete('b'), await alarms.delete('b'), await alarms.list()], [true, false, []]);
    assert.deepEqual(rung, ['clock/ada new']);
  },

  'deleting agents deletes their alarms and no others, however their ids look': async (subject) => {
    const { agents } = three(subject)[1];
    const { rung, alarmsOf } = await hostClock(subject);
    const long = '#'.repeat(250);
    const keys = ['a', 'a#b', 'a/b', long];
    for (const key of keys) await (await alarmsOf(key)).set('n'.repeat(100), { delayMs: hourMs });
    const counts = () => Promise.all(keys.map(async (key) => (await namesIn(await alarmsOf(key))).length));
    await agents.delete('clock/a');
    assert.deepEqual(await counts(), [0, 1, 1, 1]);
    await agents.deleteAll('clock', { prefix: 'a' });
    assert.deepEqual(await counts(), [0, 0, 0, 1]);
    await (await alarmsOf(long)).set('n'.repeat(100), { delayMs: 0, method: 'ring', input: 'long' });
    await eventually('it has rung', () => rung.includes(`clock/${long} long`));
  },

  'a wrong alarm is refused, and so is one of an instance that has ended': async (subject) => {
    const { alarmsOf } = await hostClock(subject);
    const alarms = await alarmsOf('ada');
    const wrong = [{}, { delayMs: -1 }, { delayMs: 1, everyMs: 1_000 }, { at: 60_000 }, { delayMs: 1, queue: 'q' }, 5];
    for (const alarm of wrong) await failure('INVALID_ARGUMENT', alarms.set('ring', alarm as AlarmOptions));
    await failure('INVALID_ARGUMENT', alarms.set('', { delayMs: 1 }));
    await three(subject)[0].agents.stop('clock/ada');
    await failure('NOT_REGISTERED', alarms.set('ring', { delayMs: 1 }));
    assert.deepEqual(await namesIn(await alarmsOf('ada')), []);
  },
};
