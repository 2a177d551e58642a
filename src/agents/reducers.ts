/** The machine that orders a node's commands: the primitives, workflows, saved states, schedules, streams, documents. */

import { createJournal } from '../features/journal.ts';
import { MirroredMaps } from '../features/links/mirrors/rows/reducer.ts';
import { LinksReducer } from '../features/links/validator/reducer.ts';
import { hasSentToItself } from '../features/messages/channels/by-agent.ts';
import { ChannelsReducer } from '../features/messages/channels/reducer.ts';
import { hasSubscriptions } from '../features/messages/validator/subscriptions.ts';
import { RoundsReducer } from '../features/rounds/validator/queries.ts';
import type { VerifySignature } from '../protocols/coordination/primitives/barrier/reducer.ts';
import type { AnyStateMachine } from '../protocols/coordination/primitives/state-machines/state-machines.ts';
import { primitiveReducers } from '../protocols/coordination/primitives.ts';
import type { Reducers, RowReader, Voice } from '../protocols/store/declare.ts';
import { MeshMaps } from '../work/endings/mesh-maps.ts';
import { EndingsReducer } from '../work/endings/reducer.ts';
import { validHoldOf } from '../work/holds.ts';
import { hostsOf } from '../work/host-rules.ts';
import { alarmsOf } from '../work/schedules/alarm-names.ts';
import { SchedulesReducer } from '../work/schedules/reducer.ts';
import { schedules } from '../work/schedules/store.ts';
import { StreamsReducer } from '../work/streams/reducer.ts';
import { heads } from '../work/streams/store.ts';
import { InviteesReducer } from '../work/workflows/journal/invitees.ts';
import type { HomesIn } from '../work/workflows/journal/reclaims.ts';
import { StandInsReducer } from '../work/workflows/journal/stand-ins.ts';
import { DocumentsReducer } from './shared/documents/reducer.ts';
import { hasDocument } from './shared/documents/store.ts';
import { guard } from './shared/guard/guard.ts';
import { HostsReducer } from './shared/guard/reducer.ts';
import { HomesReducer } from './shared/homes/reducer.ts';
import { hasNameWith, homeRules, listings } from './shared/homes/rows.ts';
import { type OwnsRows, StatesReducer } from './shared/states/reducer.ts';
import { exists, savesOf } from './shared/states/saves.ts';
import { isFenced } from './shared/states/version-vector.ts';

function voiceOf(agent: string, rows: RowReader): Voice | undefined {
  const held = validHoldOf(rows, agent)?.node;
  const hosts = hostsOf(rows, agent);
  // A rule also covers the ids that have no agent yet, and the records that it is still taking away.
  if (hosts !== undefined) return { holder: hosts.find((node) => node === held), hosts };
  return agent.includes('/') && (held !== undefined || isStored(rows, agent)) ? { holder: held, hosts } : undefined;
}

/** Only a record has a fenced save, or one without a state. */
const isStored = (rows: RowReader, agent: string): boolean =>
  savesOf(rows, agent).some((save) => exists(save) && (isFenced(save) || save.savedAt === 0));

const ownsRows: OwnsRows = (rows, id) =>
  hasNameWith(rows, schedules, alarmsOf(id)) ||
  hasNameWith(rows, heads, `${id}/`) ||
  hasDocument(rows, id) ||
  hasSentToItself(rows, id) ||
  hasSubscriptions(rows, id);

/** While no kind has a rule, no run lives in a home. */
const homesIn: HomesIn = (rows, after) =>
  rows
    .range(listings, [], { after: after === undefined ? undefined : [after] })
    .flatMap(([[home], { isForgotten }]) => (isForgotten || rows.first(homeRules, []) === undefined ? [] : [home]));

/** Returns fresh reducers, the same at every validator, with the application's state machines. */
export function createReducers(verify: VerifySignature, stateMachines: readonly AnyStateMachine[]): Reducers {
  return [
    ...primitiveReducers({ verify, stateMachines }).map((one) =>
      one.name === 'map' ? new MirroredMaps(new MeshMaps()) : one,
    ),
    createJournal(),
    Object.assign(new StatesReducer(ownsRows), { voiceOf }),
    new SchedulesReducer(),
    new StreamsReducer(),
    new DocumentsReducer(),
    new HostsReducer(),
    new EndingsReducer(guard),
    new StandInsReducer(homesIn),
    new HomesReducer(),
    new InviteesReducer(),
    new ChannelsReducer(),
    new LinksReducer(),
    new RoundsReducer(),
  ];
}
