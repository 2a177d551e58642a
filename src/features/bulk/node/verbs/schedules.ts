/** The verbs that change selected schedules, alarms and delayed messages. */

import { ignoring } from '../../../../base/catching.ts';
import { ofSchedules } from '../../../../base/selection/vocabularies.ts';
import { unwrap } from '../../../../protocols/store/store.ts';
import { MeshSchedules } from '../../../../work/schedules/mesh-schedules.ts';
import type { SelectedSchedule } from '../../../selections/api/schedules.ts';
import { done, type Outcome, skipped } from '../outcomes.ts';
import type { BulkParts, Source, Verb } from './verb.ts';

const source: Source<SelectedSchedule> = {
  vocabulary: ofSchedules,
  select: ({ selections, scope }, where) => selections.schedules({ scope }, where),
  permit({ policies }, { id, type, agent, from }, node) {
    for (const name of type === 'schedule' ? [id] : [agent, from]) if (name) policies.require(name, node);
  },
};

const schedulesOf = ({ home }: SelectedSchedule, { homes }: BulkParts): MeshSchedules =>
  new MeshSchedules(homes.at(home).store);

const gone = skipped('it is gone');

function pausing(verb: 'pause' | 'resume', planFor: (isPaused: boolean) => Outcome): Verb<SelectedSchedule> {
  return {
    source,
    plan: ({ type, state }) =>
      type === 'message' ? skipped('a delayed message can only be deleted') : planFor(state === 'paused'),
    async apply(item, context) {
      const changing = schedulesOf(item, context)[verb](item.id);
      return (await changing.then(() => done(), ignoring('NOT_FOUND'))) ?? gone;
    },
  };
}

const deleted = {
  schedule: 'a schedule',
  alarm: 'an alarm, which its agent can set again',
  message: 'a delayed message, which will never take effect',
};

const remove: Verb<SelectedSchedule> = {
  source,
  plan: ({ type }) => done(deleted[type]),
  async apply(item, context) {
    const { id, parcel, home } = item;
    if (parcel === undefined) return (await schedulesOf(item, context).delete(id)) ? undefined : gone;
    const command = { kind: 'channels.discardDelayed', parcel, from: home };
    const wasDelayed = unwrap(await context.homes.at(home).store.client.repeat(command));
    return wasDelayed ? undefined : skipped('it is no longer delayed, and may have taken effect');
  },
};

export const scheduleVerbs = {
  'schedules pause': pausing('pause', (isPaused) => (isPaused ? skipped('it is paused already') : done())),
  'schedules resume': pausing('resume', (isPaused) => (isPaused ? done() : skipped('it is not paused'))),
  'schedules delete': remove,
};
