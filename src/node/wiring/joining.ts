/** Joins the mesh, and then starts the parts that had to exist before, but need other nodes to work. */

import { WaitingCalls } from '../../protocols/messaging/waiting-calls.ts';
import { confirmAlarm } from '../../work/schedules/ringing.ts';
import { defineService } from '../service.ts';
import type { Needs } from '../service-parts.ts';
import { revealWhileNamed } from './ownership.ts';

type Needed = Needs<'platform' | 'messaging' | 'coordination' | 'policies' | 'homes' | 'documents' | 'updateLog'>;

export const joiningService = defineService({
  name: 'joining',
  async start(
    { lifecycle, load },
    { platform, messaging, coordination, policies, homes, documents, updateLog }: Needed,
  ) {
    messaging.dispatcher.confirm = (agent, from) => confirmAlarm(homes, agent, from);
    messaging.dispatcher.waiting = load && new WaitingCalls(load, messaging.dispatcher.clock);
    await documents.start();
    await platform.join();
    lifecycle.add('sealed bids', revealWhileNamed(policies, coordination.store));
    policies.start(platform.former);
    lifecycle.add('homes', () => homes.stop());
    lifecycle.add('policies of kinds', () => policies.stop());
    updateLog.onJoined();
    lifecycle.add('durable documents', () => documents.drain());
    await documents.review();
  },
});
